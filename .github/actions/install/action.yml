name: install kubedrill
description: Python, kubedrill in .venv, the directories of its cache and state, and the packages that a runner lacks.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.15"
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
      run: |
        sudo install -d -o "$USER" /opt/kubedrill "$XDG_CACHE_HOME" "$XDG_STATE_HOME"
        python3.15 -m venv .venv
        .venv/bin/python -m pip install --quiet --constraint constraints.txt --editable '.[dev]'
