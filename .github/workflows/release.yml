# Builds the files of a release and their checksums, as the artifact `release`. It publishes
# nothing: see "Formats and releases" in CONTRIBUTING.md. A run on a branch builds a snapshot.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    name: ${{ matrix.kind }} on Debian ${{ matrix.debian }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      matrix:
        # There is no RPM, because one that is built here would need Debian's libraries.
        include:
          - {kind: source, debian: 12}
          - {kind: static, debian: 12}
          - {kind: deb, debian: 12}
          - {kind: deb, debian: 13}
    container: debian:${{ matrix.debian }}
    env:
      KIND: ${{ matrix.kind }}
      DEBIAN: ${{ matrix.debian }}
      DEBIAN_FRONTEND: noninteractive
    steps:
      - name: Install Git
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends git ca-certificates
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build
        run: |
          options=()
          if [ "$GITHUB_REF_TYPE" = tag ]; then
            version=${GITHUB_REF_NAME#v}
            grep -qF "project(vxenstored VERSION $version " CMakeLists.txt ||
              { echo "the tag $GITHUB_REF_NAME does not match the version in CMakeLists.txt"; exit 1; }
            options=(--version "$version")
          fi
          tools/package "$KIND" "${options[@]}"
      - name: Collect the files
        run: |
          mkdir build-release
          cd build-package
          if [ "$KIND" = deb ]; then
            # Both releases of Debian give their packages the same names.
            for file in *.deb; do cp "$file" "../build-release/${file%_*}_debian${DEBIAN}_${file##*_}"; done
          else
            cp ./*.tar.gz ../build-release
          fi
      - name: Test the archive
        if: matrix.kind == 'static'
        run: tests/system/packages/empty_chroot build-release/*.tar.gz
      - name: Install the packages
        if: matrix.kind == 'deb'
        run: |
          apt-get install -q -y --no-install-recommends ./build-release/*.deb
          for program in vxenstored vxenstored-replicate vxs; do "$program" --version; done
      - uses: actions/upload-artifact@v4
        with:
          name: part-${{ matrix.kind }}-${{ matrix.debian }}
          path: build-release
          if-no-files-found: error
          retention-days: 1

  checksums:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: part-*
          merge-multiple: true
          path: release
      - name: Write the checksums
        working-directory: release
        run: sha256sum vxenstored* | tee SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: release
