# One night of kubedrill/drill/nightly/matrix.toml: the main drills, and what has its turn. A manual start runs everything.
# The plan counts the minutes of every job here; a new job needs an estimate in [night.minutes].
# Failed drills fail it, and so do crashes and drills without a verdict; if only busy cores left none, that is a warning.
# Each job builds its nodes as a new user does, with no cache. A build that falls back to another source or base fails it.
# The page is published where the repository's settings name "GitHub Actions" as the source of Pages.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

env:
  XDG_CACHE_HOME: /opt/kubedrill/cache
  XDG_STATE_HOME: /opt/kubedrill/state
  KUBEDRILL_NIGHT_ID: ${{ github.run_id }}

jobs:
  plan:
    name: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    outputs:
      jobs: ${{ steps.plan.outputs.jobs }}
      slices: ${{ steps.plan.outputs.slices }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Take the history, by which jobs are sized
        uses: ./.github/actions/history
      - name: Plan
        id: plan
        env:
          # The run's number, not the date: a night that GitHub does not start takes no turn away.
          NIGHT: ${{ github.event_name == 'schedule' && github.run_number || 'all' }}
        run: |
          .venv/bin/invoke matrix --night "$NIGHT" --json >"$RUNNER_TEMP/matrix.json"
          jq -r '.jobs |= map(select(.provider != "vagrant"))
            | "jobs=\({include: .jobs})", "slices=\(.slices)"' "$RUNNER_TEMP/matrix.json" >>"$GITHUB_OUTPUT"
          { echo '```'; .venv/bin/invoke matrix --night "$NIGHT"; echo '```'; } >>"$GITHUB_STEP_SUMMARY"
      # Jobs take theirs from it: planned anew, with another history, they would not be these.
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: plan
          path: ${{ runner.temp }}/matrix.json
          overwrite: true

  drill:
    name: ${{ matrix.name }}
    needs: plan
    # ubuntu-26.04 has Docker 29. Each version keeps its runner, so that its figures can be compared over time.
    runs-on: ${{ matrix.newest && 'ubuntu-26.04' || 'ubuntu-24.04' }}
    # Jobs are sized to 60 minutes; one that hangs is ended, one that is merely slow is not.
    timeout-minutes: 90
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix: ${{ fromJSON(needs.plan.outputs.jobs) }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Take the plan
        uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: plan
          path: ${{ runner.temp }}/plan
      - name: Run drills
        env:
          JOB: ${{ matrix.name }}
        run: |
          status=0
          # Told to end it heals what it broke; cut off by the job's own limit it would not.
          timeout --foreground --kill-after=5m 75m .venv/bin/invoke matrix --run --plan "$RUNNER_TEMP/plan/matrix.json" --job "$JOB" --out /opt/kubedrill/night || status=$?
          # Only a busy runner excuses an inconclusive drill.
          if [ "$status" = 3 ] && ! grep -qs '"cause": "other"' "$XDG_STATE_HOME"/kubedrill/runs/*/report.json; then
            echo "::warning title=Inconclusive::$JOB: no drill failed, but some said nothing about the cluster"
            exit 0
          fi
          exit "$status"
      - name: Upload reports
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: part-${{ matrix.name }}
          path: /opt/kubedrill/night
          # A job that is run again finds that of its first attempt.
          overwrite: true
          retention-days: 30
      - name: Upload the logs, which also tell of failed builds, and of clusters that did not come up
        if: failure() || cancelled()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: state-${{ matrix.name }}
          path: /opt/kubedrill/state/kubedrill/
          if-no-files-found: ignore
          overwrite: true
          retention-days: 30

  # A run of .ci/run has one of these slices (tests/planning), and skips its end on a slow day.
  slow:
    name: slow tests, slice ${{ matrix.slice }}
    needs: plan
    # An empty matrix is an error.
    if: needs.plan.outputs.slices != '[]'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        slice: ${{ fromJSON(needs.plan.outputs.slices) }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Run slow tests
        env:
          SLICE: ${{ matrix.slice }}
        run: |
          .venv/bin/invoke setup build
          .venv/bin/python -m pytest --ignore tests/unit -m "slow and not vagrant" --slice "$SLICE"

  cilium:
    name: drills on Cilium
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Run ha-failover on Cilium's official chart
        env:
          KUBEDRILL_TESTS_CILIUM: official
        run: |
          .venv/bin/invoke setup build
          .venv/bin/python -m pytest tests/cilium -m cilium -k ha_failover

  # ubuntu-24.04 has KVM, but no package of Vagrant. So these drills run in Debian 12, as root and without systemd, like .ci/run.
  vms:
    name: drills in VMs
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    container:
      image: python:3.15-slim-bookworm
      # --init: libvirt waits until an ended QEMU is reaped. The volume: Docker cannot put its layers on overlayfs.
      options: --privileged --init
      volumes:
        - /var/lib/docker
        # With this keyring kubedrill builds an Ubuntu box. Debian 12 has no package of it.
        - /usr/share/keyrings/ubuntu-archive-keyring.gpg:/usr/share/keyrings/ubuntu-archive-keyring.gpg:ro
    steps:
      - name: Install git and jq
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git jq
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - name: Install kubedrill, Docker and Vagrant
        run: |
          python3.15 -m venv .venv
          # Without constraints.txt: this job gets the newest version of each library, as users do.
          .venv/bin/python -m pip install --quiet --editable .
          # Without KVM, VMs would be emulated for hours.
          .venv/bin/python -m kubedrill.cluster.host.vms.kvm_probe
          .venv/bin/invoke setup --provider vagrant
      # If Ubuntu's archive does not respond, kubedrill builds a Debian box. The drills get the box that is built here.
      - name: Build and boot an Ubuntu box
        run: |
          .venv/bin/invoke up --name box --provider vagrant --kubernetes latest --workers 0
          .venv/bin/invoke exec --name box control-plane-1 cat /etc/os-release >"$RUNNER_TEMP/os-release"
          .venv/bin/invoke down --name box
          cat "$RUNNER_TEMP/os-release"
          if ! grep -qx 'ID=ubuntu' "$RUNNER_TEMP/os-release"; then
            echo "::error title=No Ubuntu box::the node does not run Ubuntu; the line 'building the rootfs' above says why"
            exit 1
          fi
      - name: Take the plan
        uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: plan
          path: plan
      - name: Run drills in VMs
        run: |
          failure=0
          for job in $(jq -r '.jobs[] | select(.provider == "vagrant").name' plan/matrix.json); do
            status=0
            .venv/bin/invoke matrix --run --plan plan/matrix.json --job "$job" --out /opt/kubedrill/night || status=$?
            if [ "$status" = 3 ] && ! grep -qs '"cause": "other"' "$XDG_STATE_HOME"/kubedrill/runs/*/report.json; then
              echo "::warning title=Inconclusive::$job: no drill failed, but some said nothing about the cluster"
            elif [ "$status" != 0 ]; then
              failure=$status
            fi
          done
          exit "$failure"
      - name: Upload reports
        if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: part-vms
          path: /opt/kubedrill/night
          overwrite: true
          retention-days: 30
      - name: Upload the logs, which also tell of clusters that did not come up
        if: failure() || cancelled()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: state-vms
          # Not vagrant/, which has ssh keys if a cluster was left behind.
          path: /opt/kubedrill/state/kubedrill/runs
          if-no-files-found: ignore
          overwrite: true
          retention-days: 30

  page:
    name: the night's page
    needs: [plan, drill, vms]
    if: always() && needs.plan.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    # If only `publish` is run again, it needs the page of an earlier attempt.
    outputs:
      artifact: ${{ steps.upload.outcome == 'success' && format('github-pages-{0}', github.run_attempt) || '' }}
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - name: Take the history
        uses: ./.github/actions/history
      - name: Take all reports
        uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          pattern: part-*
          merge-multiple: true
          path: /opt/kubedrill/state/kubedrill/runs
      - name: Join them
        id: join
        run: |
          runs="$XDG_STATE_HOME/kubedrill/runs"
          status=0
          .venv/bin/invoke matrix --join "$runs" || status=$?
          echo "status=$status" >>"$GITHUB_OUTPUT"
          # Its links to reports work only on the site.
          sed -E 's/\[([^]]*)\]\(parts[^)]*\)/\1/g' "$runs/summary.md" >>"$GITHUB_STEP_SUMMARY"
      - name: Keep the history
        uses: actions/cache/save@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: /opt/kubedrill/state/kubedrill/history.jsonl
          key: history-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Keep the history for people, too
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: history
          path: /opt/kubedrill/state/kubedrill/history.jsonl
          retention-days: 90
          overwrite: true
      - name: Prepare the site
        run: |
          site="$XDG_STATE_HOME/kubedrill/site"
          .venv/bin/invoke report --publish
          # A page holds what it shows; what it was made of stays in the artifacts. A site may have 1 GB.
          find "$site" -mindepth 4 -maxdepth 4 -name samples -exec rm -r {} +
          # Caches are evicted: from the page a later night takes it again (.github/actions/history).
          cp "$XDG_STATE_HOME/kubedrill/history.jsonl" "$site"
      - id: upload
        uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          # A run that is tried again finds that of the try before.
          name: github-pages-${{ github.run_attempt }}
          path: /opt/kubedrill/state/kubedrill/site
      # Last, since the page of a bad night is published, too. Of 3, the jobs have warned or failed.
      - name: Fail if a drill failed or did not run, or a build fell back
        env:
          STATUS: ${{ steps.join.outputs.status }}
        run: |
          [ "$STATUS" = 3 ] || exit "$STATUS"

  publish:
    name: publish
    needs: page
    if: always() && needs.page.outputs.artifact && github.ref == 'refs/heads/main'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
        with:
          artifact_name: ${{ needs.page.outputs.artifact }}
