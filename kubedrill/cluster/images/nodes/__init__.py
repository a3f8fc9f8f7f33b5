"""Put parts together: the node image, the image store and the Vagrant box."""
