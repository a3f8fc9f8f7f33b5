# Runs a file of drills each night. Add this job to .gitlab-ci.yml, and create a pipeline schedule.
# Replace ADDRESS and COMMIT with the address and a commit of the kubedrill repository. The runner
# must allow privileged containers. Secrets are the project's CI/CD variables.
#
# The job builds its nodes each night, unless it loads a saved build as gitlab-rehearse.yml does.
# Its history lasts as long as the runner's cache: on GitLab.com, 14 days after the last night.
night:
  image: python:3.15-trixie
  rules: [{if: $CI_PIPELINE_SOURCE == "schedule"}]
  services: [{name: "docker:dind", alias: docker}]
  timeout: 3h
  variables:
    DOCKER_HOST: tcp://docker:2375
    DOCKER_TLS_CERTDIR: ""
    XDG_STATE_HOME: $CI_PROJECT_DIR/.state  # GitLab caches only what is in the project
    RUNNER_SCRIPT_TIMEOUT: 2h45m            # a job that reaches its own timeout uploads nothing
  script:
    - apt-get update
    - apt-get install --yes docker-cli docker-buildx
    - pip install git+ADDRESS@COMMIT
    - kubedrill matrix --config drills.yaml --run --out night
  cache: {key: night, when: always, paths: [.state/kubedrill/history.jsonl]}
  artifacts: {when: always, paths: [night], reports: {junit: night/parts/*/junit.xml}}
