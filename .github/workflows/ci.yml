# Each change: rules, unit tests and the wheel. Then the README's first command, and all quick tests on real clusters, both with
# the default Kubernetes. Each version of the nightly matrix gets the first drill on a cluster from Go modules, and a cluster of
# official packages. A failure fails the run; a test for which the runner had no time is a warning.
# kubedrill runs as it does for its users: as an ordinary user in the group docker.
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

env:
  XDG_CACHE_HOME: /opt/kubedrill/cache
  XDG_STATE_HOME: /opt/kubedrill/state

jobs:
  quick:
    name: rules, unit tests, wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Rules and unit tests
        run: .venv/bin/invoke test --unit --all
      - name: Workflows and the wheel
        run: .venv/bin/python -m pytest tests/ci tests/packaging

  readme:
    name: the README's first command
    needs: quick
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    # Nothing is prepared or cached: only Python is installed, and the directories are the default ones.
    env:
      XDG_CACHE_HOME: ""
      XDG_STATE_HOME: ""
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.15"
      - name: Create a cluster
        run: python3.15 -m venv .venv && .venv/bin/pip install -q -e . && .venv/bin/invoke setup up

  tests:
    name: tests on real clusters
    needs: quick
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Test
        # A test that could not end before this job does is skipped (tests/deadline.py). Such tests, and drills without a
        # verdict, are warnings (tests/annotations.py).
        run: KUBEDRILL_TESTS_END=$(($(date +%s) + 70 * 60)) .venv/bin/invoke test --more
      - name: Upload reports and logs
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: state-tests
          path: /opt/kubedrill/state/kubedrill/
          if-no-files-found: ignore
          overwrite: true
          retention-days: 14

  # The other jobs, and the nightly, skip these tests. They get a runner of their own, since root leaves files in the cache.
  root:
    name: tests that need root
    needs: quick
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Test as root
        run: |
          .venv/bin/invoke setup build
          sudo --preserve-env=GITHUB_ACTIONS,XDG_CACHE_HOME,XDG_STATE_HOME env "PATH=$PATH" .venv/bin/python -m pytest -m root

  plan:
    name: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    outputs:
      builds: ${{ steps.plan.outputs.builds }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Plan
        id: plan
        run: |
          .venv/bin/invoke matrix --json >"$RUNNER_TEMP/matrix.json"
          jq -r '"builds=\({include: .builds})"' "$RUNNER_TEMP/matrix.json" >>"$GITHUB_OUTPUT"

  clusters:
    name: clusters of Kubernetes ${{ matrix.kubernetes }}
    needs: [quick, plan]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix: ${{ fromJSON(needs.plan.outputs.builds) }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Take what was built before
        id: cache
        uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: /opt/kubedrill/cache/kubedrill
          key: builds-${{ runner.os }}-${{ matrix.kubernetes }}-${{ matrix.cache }}
          restore-keys: builds-${{ runner.os }}-${{ matrix.kubernetes }}-
      - name: Build
        env:
          KUBERNETES: ${{ matrix.kubernetes }}
        run: |
          .venv/bin/invoke setup
          .venv/bin/invoke build --kubernetes "$KUBERNETES" --source modules
          # What came from the cache and is of no use any more must not go there again.
          .venv/bin/invoke prune
      - name: Keep what was built
        if: steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: /opt/kubedrill/cache/kubedrill
          key: builds-${{ runner.os }}-${{ matrix.kubernetes }}-${{ matrix.cache }}
      - name: First drill
        env:
          KUBERNETES: ${{ matrix.kubernetes }}
        run: |
          status=0
          .venv/bin/invoke scenario --setting "kubernetes=$KUBERNETES" --drill hello || status=$?
          # Any other reason for no verdict, such as a cluster that cannot be made, fails the job.
          if [ "$status" = 3 ] && grep -q '"cause": "busy"' "$XDG_STATE_HOME"/kubedrill/runs/*-hello/report.json; then
            echo "::warning title=Inconclusive::hello on Kubernetes $KUBERNETES: the runner was too busy for a verdict"
            exit 0
          fi
          exit "$status"
      - name: Upload reports and logs
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: state-${{ matrix.kubernetes }}
          path: /opt/kubedrill/state/kubedrill/
          if-no-files-found: ignore
          # A job that is run again finds that of its first attempt.
          overwrite: true
          retention-days: 14

  packages:
    name: official packages of Kubernetes ${{ matrix.kubernetes }}
    needs: [quick, plan]
    # The other job has the newest on x86-64.
    runs-on: ${{ matrix.newest && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 30
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix: ${{ fromJSON(needs.plan.outputs.builds) }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Bring up a cluster
        env:
          KUBERNETES: ${{ matrix.kubernetes }}
        run: |
          .venv/bin/invoke setup
          .venv/bin/invoke up --kubernetes "$KUBERNETES" --workers 1 --source packages
