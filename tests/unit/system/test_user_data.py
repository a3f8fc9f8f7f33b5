"""A secret is known by its key or its form, wherever the user has written it."""

import base64
import random
import string

import pytest
import yaml

from kubedrill.cluster.manifests import secret_objects
from kubedrill.system import shell
from kubedrill.system.masking import masks, user_data
from kubedrill.system.masking.masks import PRIVATE, SECRETS

WORD = "opensesame"
RANDOM = "Zq7x9Kp2Lm4N"
CERTIFICATE = f"-----BEGIN CERTIFICATE-----\n{RANDOM}+/{RANDOM}\n-----END CERTIFICATE-----\n"
# Each has the password in place of {}.
LOGINS = [
    "postgres://shop:{}@db/shop",
    "redis://:{}@cache:6379/0",
    "mongodb://shop:{}@db-0:27017,db-1:27017/shop?contact=me@example.org",
    'dial "amqp://shop:{}@queue": refused',
    "shop:{}@tcp(db:3306)/shop",
    "jdbc:postgresql://db/shop?user=shop&password={}&ssl=true",
    "jdbc:oracle:thin:shop/{}@//db:1521/shop",
    "Server=db;User Id=shop;Password={};Encrypt=true",
    "Password={};Server=db",
    "host=db user=shop password={} sslmode=disable",
]


@pytest.mark.parametrize("login", LOGINS)
@pytest.mark.parametrize("password", [WORD, "abc", "p@ssw0rd", "Zq7/x9+Kp2="])
def test_a_login_that_was_never_seen_is_masked(login: str, password: str) -> None:
    text = f"cannot connect to {login}, retrying"
    assert SECRETS.in_text(text.format(password)) == text.format("<secret>")


@pytest.mark.parametrize("login", LOGINS)
def test_the_password_of_a_known_login_is_masked_alone(login: str) -> None:
    user_data.register({"name": "ANY", "value": login.format(WORD)})
    assert SECRETS.in_text(f"wrong: {WORD}") == "wrong: <secret>"


@pytest.mark.parametrize(
    "text",
    [
        "http://web.shop.svc:8080/users/@me",
        "https://example.org/a:b@c",
        "ssh://git@example.org/shop.git",
        "docker://shop:1.2@sha256:0123456789abcdef",
        "http://[::1]:8080/@me",
        '{"url":"http://web:80","mail":"me@example.org"}',
        "postgres://shop:$(DB_PASSWORD)@db/shop",
        "http://USER:PASSWORD@HOST",
        "kubectl create secret generic db --from-literal=password=example1",
        "PWD=/root",
    ],
)
def test_what_only_resembles_a_login_stays(text: str) -> None:
    assert SECRETS.in_text(text) == text


@pytest.mark.parametrize(
    "written",
    [
        "database: {password: WORD}",
        "auth: {rootPassword: WORD}",
        "password: {value: WORD}",
        "passwords: [RANDOM]",
        "secrets: {stripe: RANDOM}",
        "SECRET_KEY_BASE: RANDOM",
        "key: RANDOM",
        "env: [{name: PGPASSWORD, value: WORD}]",
        "httpHeaders: [{name: Authorization, value: Bearer WORD}]",
        "args: [--db-password=WORD]",
        "args: [--db-password, WORD]",
        "command: [redis-cli, -h, cache, -a, WORD, ping]",
        "command: [sh, -c, 'serve --api-token WORD --port 80']",
        "command: [sh, -c, 'mysqladmin -uroot -pWORD ping']",
        "command: [sh, -c, 'curl -u admin:WORD localhost']",
        "JAVA_OPTS: -Xmx1g -Ddb.password=WORD",
        'app.ini: "[db]\\nuser = shop\\npassword = WORD\\n"',
        'app.yaml: "db:\\n  password: WORD  # of production\\n"',
        "app.env: \"export API_KEY='WORD'\\r\\n\"",
        """app.json: '{"db": {"password": "WORD"}}'""",
        'redis.conf: "port 6379\\nrequirepass WORD\\n"',
        "pgpass: db.prod.example:5432:shop:shop:WORD",
        "users.xml: <user><password>WORD</password></user>",
        "init.sql: CREATE USER shop WITH PASSWORD 'WORD';",
        "dsn: https://RANDOMRANDOM@errors.example/1",
        'any: "-----BEGIN EC PRIVATE KEY-----\\nRANDOM\\n-----END EC PRIVATE KEY-----"',
    ],
)
def test_a_secret_is_found(written: str) -> None:
    secret = RANDOM * written.count("RANDOM") or WORD
    document = written.replace("RANDOM", RANDOM).replace("PASSWORD", "\0").replace("WORD", WORD)
    user_data.register(yaml.safe_load(document.replace("\0", "PASSWORD")))
    assert SECRETS.in_text(f"a {secret} b") == "a <secret> b"


def test_a_line_of_a_file_may_have_any_password() -> None:
    user_data.register("db_password: open, sesame&co\n")
    assert SECRETS.in_text("open, sesame&co") == "<secret>"


@pytest.mark.parametrize(
    "written",
    [
        "tolerations: [{key: dedicated.example.org/gpu-a100x, operator: Exists}]",
        "secretKeyRef: {name: db, key: mariadb-replication-password}",
        "automountServiceAccountToken: false",
        "PASSWORD_FILE: /run/secrets/db1password",
        "TOKEN_URL: https://login.example/oauth2/token",
        "auth: {issuer: 'https://login.example/oauth2', username: shopkeeper}",
        "PASSWORD: $(DB_PASSWORD)",
        "password: '{{ vault_db_password }}'",
        'nginx.conf: "proxy_pass http://backend;\\n"',
        'start.sh: "password=\\"$(cat /run/password)\\"\\nexport AUTH=$REDIS_PASSWORD\\n"',
        "bypass: everything",
        "TOKEN_TTL: '3600000'",
        "args: [--ask-pass, --verbose]",
    ],
)
def test_a_reference_to_a_secret_is_none(written: str) -> None:
    user_data.register(yaml.safe_load(written))
    assert SECRETS.values == set()


def test_certificates_are_not_registered_but_the_key_beside_them_is() -> None:
    bundle = f"# Serial: 4835703278459707669005204\n{CERTIFICATE}" * 3
    encoded = base64.b64encode(bundle.encode()).decode()
    secret_objects.register([{"kind": "Secret", "data": {"ca.crt": encoded}}])
    assert SECRETS.values == set()
    key = "-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBg9x\n-----END PRIVATE KEY-----\n"
    secret_objects.register([{"kind": "Secret", "stringData": {"both.pem": CERTIFICATE + key}}])
    assert SECRETS.in_text(f"{CERTIFICATE}MIIEvQIBADANBg9x") == f"{CERTIFICATE}<secret>"


@pytest.mark.parametrize("seed", range(5))
def test_the_quoting_of_bash_and_yaml(seed: int) -> None:
    dice = random.Random(seed)
    middle = "".join(dice.choices(f"{string.punctuation}''''üß€", k=8))
    password = f"Zq7'{middle}4821"
    masks.register(password, "password")
    texts = [yaml.dump(password, default_style=style, allow_unicode=True) for style in "'\""]
    texts.append(yaml.dump(password))
    for locale in ("C", "C.UTF-8"):
        command = ["bash", "-xc", ': "$0"', password]
        texts.append(shell.run(command, env={"LC_ALL": locale}).stderr)
    for text in texts:
        assert "Zq7" not in SECRETS.in_text(text)


def test_hosts_that_an_application_is_set_to_use_are_private() -> None:
    settings = {
        "DATABASE_URL": f"postgres://shop:{WORD}@db1.prod.example:5432/shop",
        "CACHE": "redis://10.1.2.3:6379",
        "SMTP_HOST": "mail.prod.example",
        "pgpass": f"pg.prod.example:5432:*:shop:{WORD}",
        "KAFKA_BROKERS": "k1.prod.example:9092,k2.prod.example:9092",
        "app.ini": "[ldap]\nserver = ldap.prod.example\n",
    }
    secret_objects.register([{"kind": "ConfigMap", "data": settings}])
    text = "db1.prod.example 10.1.2.3 mail.prod.example k2.prod.example:9092 ldap.prod.example"
    assert PRIVATE.in_text(text) == "<host> <host> <host> <host>:9092 <host>"
    assert "pg.prod.example" in PRIVATE.list_hosts()
    assert SECRETS.in_text(text) == text


def test_a_service_keeps_a_name_that_has_a_secret_word_in_it() -> None:
    user_data.register({"accessKey": "console"})
    secret_objects.register([{"kind": "Service", "metadata": {"name": "minio-console"}}])
    assert SECRETS.in_text("default/minio-console: console") == "default/minio-console: <secret>"


def test_services_routes_and_plain_urls_stay_readable() -> None:
    settings = {
        "A_HOST": "db",
        "B_HOST": "db.shop",
        "C_HOST": "db-0.db.shop",
        "D_HOST": "queue.other.svc.cluster.local",
        "E_HOST": "0.0.0.0",
        "F_HOST": "www.shop.example",
        "DOCS": "https://docs.example.org/v2/start",
    }
    secret_objects.register(
        [
            {"kind": "ConfigMap", "data": settings},
            {"kind": "Service", "metadata": {"name": "db", "namespace": "shop"}},
            {"kind": "Ingress", "spec": {"rules": [{"host": "www.shop.example"}]}},
        ]
    )
    text = " ".join(settings.values())
    assert PRIVATE.in_text(SECRETS.in_text(text)) == text
    assert PRIVATE.list_hosts() == []


@pytest.mark.parametrize(
    ("output", "published"),
    [
        ("waiting for\nthe customer Anna", "..."),
        ("HTTP probe failed with statuscode: 503", "HTTP probe failed with statuscode: 503"),
        (
            "HTTP probe failed with statuscode: 503 Anna",
            "HTTP probe failed with statuscode: 503...",
        ),
        ("dial tcp 10.244.1.2:80: connect: connection refused", None),
    ],
)
def test_only_the_kubelets_words_on_a_probe_are_public(output: str, published: str | None) -> None:
    event = "Unhealthy: Liveness probe failed: "
    assert PRIVATE.in_text(event + output) == event + (published or output)
