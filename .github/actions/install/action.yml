name: install kubedrill
description: Python, kubedrill in .venv, the directories of its cache and state, and the packages that a runner lacks.

inputs:
  libraries:
    description: "locked: the versions of constraints.txt. lowest: the lowest that pyproject.toml allows, on the oldest Python."
    default: locked

runs:
  using: composite
  steps:
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: ${{ inputs.libraries == 'lowest' && '3.11' || '3.12' }}
    - name: Install packages
      shell: bash
      env:
        # Without these, the source `modules` takes a runc that can crash on the runner's kernel.
        FOR_RUNC: gcc libseccomp-dev pkg-config
        # tests/host_packages.py says what each is for.
        FOR_TESTS: >-
          debian-archive-keyring e2fsprogs fakeroot fish iproute2 iptables mmdebstrap nftables
          procps qemu-system-x86 slirp4netns uidmap zsh
      run: |
        apt=(sudo DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=120 -o Acquire::Retries=3)
        read -ra packages <<<"$FOR_RUNC $FOR_TESTS"
        "${apt[@]}" update
        "${apt[@]}" install --no-install-recommends --no-remove --no-upgrade "${packages[@]}"
        # Without root, mmdebstrap works in a user namespace, which Ubuntu 24.04 restricts.
        # A hosted runner is discarded after the job. Any other machine must keep its setting.
        if [ "${RUNNER_ENVIRONMENT:-}" = github-hosted ]; then
          sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
        fi
    - name: Install kubedrill
      shell: bash
      env:
        LIBRARIES: ${{ inputs.libraries }}
      run: |
        sudo install -d -o "$USER" /opt/kubedrill "$XDG_CACHE_HOME" "$XDG_STATE_HOME"
        python3 -m venv .venv
        if [ "$LIBRARIES" = lowest ]; then
          # Without the other development tools, which need newer libraries.
          python3 tests/lowest_versions.py >.venv/lowest.txt
          .venv/bin/python -m pip install --quiet --constraint .venv/lowest.txt --editable . pytest-xdist
        else
          .venv/bin/python -m pip install --quiet --constraint constraints.txt --editable '.[dev]'
        fi
