# Publishes the default build for amd64 and arm64, for: invoke build --load oci://ghcr.io/OWNER/REPOSITORY
# The job that builds runs downloaded code, so it gets no token that can write. The job that publishes checks nothing out.
name: publish

on:
  push:
    branches: [main]
    paths: ["images/**", "kubedrill/cluster/images/**", ".github/workflows/publish.yml"]
  workflow_dispatch:

permissions: {}

concurrency:
  group: publish-${{ github.sha }}

env:
  XDG_CACHE_HOME: /opt/kubedrill/cache
  XDG_STATE_HOME: /opt/kubedrill/state

jobs:
  build:
    name: build on ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Build and save
        run: |
          .venv/bin/invoke setup
          .venv/bin/invoke build --extras --save "$RUNNER_TEMP/build.tar"
      - name: Create a cluster from the file
        run: |
          export XDG_CACHE_HOME="$RUNNER_TEMP/empty-cache"
          .venv/bin/invoke build --load "$RUNNER_TEMP/build.tar"
          .venv/bin/invoke up --workers 1 --load-balancer
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: build-${{ matrix.runner }}
          path: ${{ runner.temp }}/build.tar
          compression-level: 0
          overwrite: true
          retention-days: 7

  publish:
    name: publish from ${{ matrix.runner }}
    needs: build
    # Docker gives an imported image the architecture of the runner.
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      packages: write
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: build-${{ matrix.runner }}
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: printf %s "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
      - name: Push
        env:
          REGISTRY: ghcr.io
        # The same image and tag as from `invoke build --save oci://...`.
        run: |
          repository="$REGISTRY/${GITHUB_REPOSITORY,,}"
          tag=$(tar --extract --to-stdout --file build.tar kubedrill-build/description.json |
            python3 -c 'import json, sys; print("{recipes}-{architecture}".format(**json.load(sys.stdin)))')
          source="LABEL org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          docker import --change "$source" build.tar "$repository:$tag"
          pushed=$(docker push "$repository:$tag")
          digest=$(grep --only-matching --extended-regexp 'digest: sha256:[0-9a-f]{64}' <<<"$pushed")
          echo "    invoke build --load oci://$repository:$tag@${digest#digest: }" >>"$GITHUB_STEP_SUMMARY"
