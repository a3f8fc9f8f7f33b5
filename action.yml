name: kubedrill rehearsal
description: Check Kubernetes manifests, then measure their downtime in releases, rollouts, drains, and node and zone failures.

inputs:
  filename:
    description: File, directory or kustomization with manifests. Give this, `chart`, or both.
    default: ""
  chart:
    description: Directory or .tgz file of a Helm chart.
    default: ""
  values:
    description: File with values for the chart.
    default: ""
  from:
    description: The old version, as a git revision or a path. Empty rehearses no release.
    default: ${{ github.event.pull_request.base.sha }}
  checkup:
    description: Further flags of `kubedrill checkup`, such as --fail-on error.
    default: ""
  rehearse:
    description: Further flags of `kubedrill rehearse`, such as --config k8s/rehearse.yaml.
    default: ""
  artifact:
    description: Name of the artifact with the report.
    default: rehearsal

runs:
  using: composite
  steps:
    - id: python
      uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.12"
        update-environment: false
    - name: Install
      id: install
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
      run: |
        "$PYTHON" -m venv "$RUNNER_TEMP/kubedrill"
        "$RUNNER_TEMP/kubedrill/bin/pip" install --quiet "$GITHUB_ACTION_PATH"
        echo "$RUNNER_TEMP/kubedrill/bin" >>"$GITHUB_PATH"
        echo "out=$(mktemp -d -p "$RUNNER_TEMP")" >>"$GITHUB_OUTPUT"
        # A saved build fits only the kubedrill that made it.
        cd "$GITHUB_ACTION_PATH"
        key=$(find images kubedrill -type f ! -name '*.pyc' -print0 | sort -z | xargs -0 sha256sum | sha256sum)
        echo "key=kubedrill-$RUNNER_OS-$RUNNER_ARCH-${key:0:16}" >>"$GITHUB_OUTPUT"
    - name: Name the application
      shell: bash
      env:
        FILENAME: ${{ inputs.filename }}
        CHART: ${{ inputs.chart }}
        VALUES: ${{ inputs.values }}
        FROM: ${{ inputs.from }}
        BASE: ${{ github.event.pull_request.base.sha }}
        OUT: ${{ steps.install.outputs.out }}
      run: |
        if [ -n "$FROM" ] && [ "$FROM" = "$BASE" ]; then
          # A checkout has only the commit under test.
          git cat-file -e "$BASE" 2>/dev/null || git fetch --quiet --depth=1 origin "$BASE" || true
          # The base lacks a new application, and files that the job has rendered.
          if [ -z "$(git ls-tree "$BASE" -- "${CHART:-$FILENAME}" 2>/dev/null)" ]; then
            echo "::notice title=kubedrill::No release is rehearsed: git does not find your files in the base"
            FROM=
          fi
        fi
        printf '%s\0' ${FILENAME:+--filename "$FILENAME"} ${CHART:+--chart "$CHART"} \
          ${VALUES:+--values "$VALUES"} ${FROM:+--from "$FROM"} >"$OUT.flags"
    - name: Check the manifests
      id: checkup
      shell: bash
      env:
        FLAGS: ${{ inputs.checkup }}
        OUT: ${{ steps.install.outputs.out }}
      run: |
        # Quotes group words, and nothing is expanded.
        mapfile -d '' flags < <(cat "$OUT.flags"; xargs -r printf '%s\0' <<<"$FLAGS")
        wait $!
        status=0
        kubedrill checkup "${flags[@]}" --format sarif >"$OUT/checkup.sarif" || status=$?
        [ "$status" -le 1 ] || exit "$status"
        kubedrill checkup "${flags[@]}" --format markdown >"$OUT/checkup.md" || true
        echo "status=$status" >>"$GITHUB_OUTPUT"
    - name: Upload the findings
      # This needs code scanning, and the permission `security-events: write`. The summary has the findings anyway.
      continue-on-error: true
      uses: github/codeql-action/upload-sarif@ff2f1c621b7f889edc0d3c761ac2e6a3f8cdb0dd # v4.37.7
      with:
        sarif_file: ${{ steps.install.outputs.out }}/checkup.sarif
        category: kubedrill-${{ inputs.artifact }}
    - name: Restore the saved nodes
      id: cache
      uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
      with:
        path: ${{ runner.temp }}/kubedrill-nodes.tar
        key: ${{ steps.install.outputs.key }}
    - name: Load or build the nodes
      shell: bash
      env:
        KEY: ${{ steps.install.outputs.key }}
      run: |
        kubedrill setup
        nodes="$RUNNER_TEMP/kubedrill-nodes.tar"
        if [ -e "$nodes" ] && ! kubedrill build --load "$nodes"; then
          # GitHub never replaces a cache entry, so each run would get this one again.
          advice="If this repeats, delete the entry: gh cache delete $KEY"
          echo "::warning title=kubedrill::Building the nodes: the cache did not load. $advice"
          rm "$nodes"
        fi
        [ -e "$nodes" ] || kubedrill build --save "$nodes"
    - name: Save the nodes
      if: steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
      with:
        path: ${{ runner.temp }}/kubedrill-nodes.tar
        key: ${{ steps.install.outputs.key }}
    - name: Unload the AppArmor profile of MySQL
      shell: bash
      env:
        PROFILE: /etc/apparmor.d/usr.sbin.mysqld
      run: |
        # GitHub's Ubuntu images have MySQL, whose profile also confines /usr/sbin/mysqld in pods.
        # A hosted runner is discarded after the job. Any other machine must keep its profiles.
        [ "${RUNNER_ENVIRONMENT:-}" = github-hosted ] || exit 0
        [ -s "$PROFILE" ] || exit 0
        if ! sudo -n apparmor_parser --remove "$PROFILE"; then
          echo "::warning title=kubedrill::Could not unload $PROFILE; MySQL in pods may fail"
        fi
    - name: Rehearse
      id: rehearse
      shell: bash
      env:
        FLAGS: ${{ inputs.rehearse }}
        OUT: ${{ steps.install.outputs.out }}
      run: |
        mapfile -d '' flags < <(cat "$OUT.flags"; xargs -r printf '%s\0' <<<"$FLAGS")
        wait $!
        status=0
        kubedrill rehearse "${flags[@]}" --out "$OUT" || status=$?
        echo "status=$status" >>"$GITHUB_OUTPUT"
    - name: Write the summary
      if: always()
      shell: bash
      env:
        OUT: ${{ steps.install.outputs.out }}
      run: |
        # The rehearsal's table begins with the release.
        for part in "$OUT/summary.md" "$OUT/checkup.md"; do
          [ ! -e "$part" ] || { cat "$part"; echo; } >>"$GITHUB_STEP_SUMMARY"
        done
    - name: Upload the report
      uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.install.outputs.out }}
    - name: Verdict
      shell: bash
      env:
        CHECKUP: ${{ steps.checkup.outputs.status }}
        REHEARSE: ${{ steps.rehearse.outputs.status }}
      run: |
        [ "$CHECKUP" = 0 ] || echo "::error title=kubedrill checkup::The manifests have findings; see the summary"
        [ "$REHEARSE" = 0 ] || echo "::error title=kubedrill rehearse::Exit status $REHEARSE (1 failed, 2 error, 3 inconclusive)"
        [ "$CHECKUP$REHEARSE" = 00 ]
