"""The parts of docker_client.py: connection, errors, registry logins and calls about images."""
