# Checks and rehearses each merge request, and the release from its base. Add this job to
# .gitlab-ci.yml. Replace ADDRESS and COMMIT with the address and a commit of the kubedrill
# repository. The runner must allow privileged containers. github-rehearse.yml says how to give the
# old version its own image.
#
# Each job's Docker starts empty, so it loads kubedrill's node image from your project's registry.
# Push that once, from a machine with the runner's architecture, and again when you change COMMIT:
#
#     kubedrill build --save oci://REGISTRY/PROJECT/kubedrill
rehearse:
  image: python:3.15-trixie
  rules: [{if: $CI_MERGE_REQUEST_ID}, {if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH}]
  services: [{name: "docker:dind", alias: docker}]
  variables: {DOCKER_HOST: "tcp://docker:2375", DOCKER_TLS_CERTDIR: ""}
  before_script:
    - apt-get update
    - apt-get install --yes docker-cli docker-buildx
    - pip install git+ADDRESS@COMMIT
    - mkdir -p ~/.docker
    - auth=$(printf %s "$CI_REGISTRY_USER:$CI_REGISTRY_PASSWORD" | base64 -w0)
    - printf '{"auths":{"%s":{"auth":"%s"}}}' "$CI_REGISTRY" "$auth" >~/.docker/config.json
  script:
    - base=${CI_MERGE_REQUEST_DIFF_BASE_SHA:-}  # only a merge request has one
    - test -z "$base" || git cat-file -e "$base" || git fetch --depth=1 origin "$base"
    - kubedrill checkup --filename k8s/ ${base:+--from "$base"} || checkup=$?
    - docker build --tag shop:dev .
    - kubedrill build --load "oci://$CI_REGISTRY_IMAGE/kubedrill"
    - kubedrill rehearse --filename k8s/ ${base:+--from "$base"} --real-requests --service shop/web:80/ --out rehearsal
    - exit "${checkup:-0}"  # findings fail the job, after the rehearsal
  artifacts: {when: always, paths: [rehearsal], reports: {junit: rehearsal/junit.xml}}
