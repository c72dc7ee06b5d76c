"""Support modules for tests/xen/run."""
