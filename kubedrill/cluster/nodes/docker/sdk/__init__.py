"""Building blocks of `docker_client.py`: connection, errors, registry logins and image calls."""
