"""Every TLS client accepts a CA without keyUsage, as docker and kubectl do,
and refuses a stranger's.
"""

import hashlib
import http.server
import json
import re
import shutil
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
import urllib3.connection
import urllib3.exceptions

from kubedrill.cluster.host import doctor, setup
from kubedrill.cluster.host.docker import docker_socket, relay
from kubedrill.cluster.images.prebuilt import official_packages
from kubedrill.cluster.kube.access.credentials import Credentials
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.drill.probes import own_service
from kubedrill.system import paths, shell
from kubedrill.system.errors import DaemonUnavailable, KubedrillError, MissingPrerequisite
from tests.fakes.kubeconfigs import login

CERTIFICATES = """
new='openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
$new -x509 -subj /CN=ca -keyout ca-key.pem -out ca.pem
$new -x509 -subj /CN=stranger -keyout stranger-key.pem -out stranger.pem
echo subjectAltName=DNS:localhost >names
$new -subj /CN=localhost -keyout key.pem | openssl x509 -req -CA ca.pem -CAkey ca-key.pem -extfile names -out cert.pem
"""  # noqa: E501


class Ok(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("https_proxy", "HTTPS_PROXY", "DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(relay, "_last_failure", type(relay._last_failure)(maxlen=1))


@pytest.fixture
def server(tmp_path: Path) -> ssl.SSLContext:
    shell.run(["sh", "-ec", CERTIFICATES], cwd=tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    tls.load_verify_locations(tmp_path / "ca.pem")
    return tls


@pytest.fixture
def address(server: ssl.SSLContext) -> Iterator[str]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Ok) as listening:
        listening.socket = server.wrap_socket(listening.socket, server_side=True)
        threading.Thread(target=listening.serve_forever, args=(0.01,), daemon=True).start()
        yield f"localhost:{listening.server_port}"
        listening.shutdown()


@pytest.fixture(params=["ca.pem", "stranger.pem"])
def trusted(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    return tmp_path / request.param


def test_docker(
    server: ssl.SSLContext, address: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.verify_mode = ssl.CERT_REQUIRED
    monkeypatch.setenv("DOCKER_HOST", f"tcp://{address}")
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(tmp_path))
    assert docker_socket.docker_responds()


@pytest.mark.parametrize(
    ("variables", "files", "responds"),
    [
        ({"DOCKER_TLS": "1"}, {"ca.pem": "stranger.pem"}, True),
        ({"DOCKER_TLS": "1"}, {}, False),
        ({"DOCKER_TLS_VERIFY": "1"}, {"ca.pem": "ca.pem"}, True),
        ({"DOCKER_TLS_VERIFY": "1"}, {"ca.pem": "ca.pem", "cert.pem": "cert.pem"}, True),
        ({"DOCKER_TLS_VERIFY": "1"}, {}, False),
        ({"DOCKER_TLS_VERIFY": "0"}, {"ca.pem": "ca.pem"}, True),
        ({"DOCKER_TLS_VERIFY": "0", "DOCKER_TLS": "1"}, {"ca.pem": "stranger.pem"}, False),
        ({"DOCKER_TLS_VERIFY": "", "DOCKER_TLS": ""}, {"ca.pem": "ca.pem"}, False),
    ],
)
@pytest.mark.parametrize("place", ["DOCKER_CERT_PATH", "DOCKER_CONFIG"])
def test_the_variables_of_docker(
    address: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    variables: dict[str, str],
    files: dict[str, str],
    responds: bool,
    place: str,
) -> None:
    directory = tmp_path / "client"
    directory.mkdir()
    for name, source in files.items():
        shutil.copy(tmp_path / source, directory / name)
    # The system's certificates are no substitute for a missing ca.pem.
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    for name, value in {**variables, place: str(directory)}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("DOCKER_HOST", f"tcp://{address}")
    assert docker_socket.docker_responds() is responds
    if shutil.which("docker"):
        refusal = shell.run(["docker", "volume", "rm", "none"], check=False).stderr
        assert bool(re.search(r"\b501\b|Unsupported method", refusal)) is responds, refusal


def test_a_context_ignores_the_variables_and_an_empty_directory(tmp_path: Path) -> None:
    key = hashlib.sha256(b"far").hexdigest()
    (tmp_path / "contexts/tls" / key / "docker").mkdir(parents=True)
    meta = tmp_path / "contexts/meta" / key
    meta.mkdir(parents=True)
    (meta / "meta.json").write_text(json.dumps({"Endpoints": {"docker": {"Host": "tcp://far"}}}))
    variables = {"DOCKER_CONFIG": str(tmp_path), "DOCKER_CONTEXT": "far", "DOCKER_TLS_VERIFY": "1"}
    assert docker_socket.choose_tls(variables) is None


def test_the_error_of_the_handshake_is_shown(
    address: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copy(tmp_path / "stranger.pem", tmp_path / "ca.pem")
    monkeypatch.setenv("DOCKER_HOST", f"tcp://{address}")
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(tmp_path))
    with pytest.raises(DaemonUnavailable, match="certificate is not trusted"):
        Docker().ping()
    with pytest.raises(MissingPrerequisite, match="certificate is not trusted"):
        setup.setup()
    assert "certificate is not trusted" in str(
        doctor.examine(None, docker_info=lambda: None, network=False)
    )


@pytest.mark.parametrize(
    ("skip", "files", "responds"),
    [
        (True, {}, True),
        (True, {"ca.pem": "stranger.pem"}, True),
        (False, {"ca.pem": "stranger.pem"}, False),
        (False, {"ca.pem": "ca.pem"}, True),
    ],
)
def test_a_context_of_docker(
    address: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    skip: bool,
    files: dict[str, str],
    responds: bool,
) -> None:
    key = hashlib.sha256(b"far").hexdigest()
    meta, certificates = (
        tmp_path / "contexts/meta" / key,
        tmp_path / "contexts/tls" / key / "docker",
    )
    meta.mkdir(parents=True)
    endpoint = {"Host": f"tcp://{address}", "SkipTLSVerify": skip}
    (meta / "meta.json").write_text(json.dumps({"Endpoints": {"docker": endpoint}}))
    for name, source in files.items():
        certificates.mkdir(parents=True)
        shutil.copy(tmp_path / source, certificates / name)
    monkeypatch.setattr(docker_socket, "DEFAULT_SOCKET", tmp_path / "missing")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_CONTEXT", "far")
    assert docker_socket.docker_responds() is responds


def test_a_cluster_that_others_made(
    server: ssl.SSLContext, address: str, trusted: Path, tmp_path: Path
) -> None:
    server.verify_mode = ssl.CERT_REQUIRED
    user = {
        "client-certificate": str(tmp_path / "cert.pem"),
        "client-key": str(tmp_path / "key.pem"),
    }
    config = login(user, server=f"https://{address}", **{"certificate-authority": str(trusted)})
    pools = Credentials(config).client().rest_client.pool_manager
    if trusted.name == "ca.pem":
        assert pools.request("GET", f"https://{address}/").status == 200
    else:
        with pytest.raises(urllib3.exceptions.SSLError, match="certificate verify failed"):
            pools.request("GET", f"https://{address}/")


def test_a_watched_url(address: str, trusted: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
    monkeypatch.setattr(own_service, "_FIRST_RESPONSE_WITHIN", 0.1)
    service = own_service.parse_url_flag(f"https://{address}/")
    if trusted.name == "ca.pem":
        own_service.require_good_response(service)
    else:
        with pytest.raises(KubedrillError, match="certificate"):
            own_service.require_good_response(service)


def test_a_company_s_mirror(address: str, trusted: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(trusted))
    assert official_packages._responds(f"https://{address}") is (trusted.name == "ca.pem")


@pytest.mark.thorough
def test_no_module_takes_the_defaults() -> None:
    defaults = re.compile(
        r"create_default_context|SSLContext\((?!ssl.PROTOCOL_TLS_SERVER)"
        r"|\burlopen\(|\brequests\.(get|head|post|put|Session)\("
    )
    modules = (paths.repository() / "kubedrill").rglob("*.py")
    assert [module.name for module in modules if defaults.search(module.read_text())] == ["tls.py"]
