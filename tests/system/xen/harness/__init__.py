"""Support modules for tests/system/xen/run."""
