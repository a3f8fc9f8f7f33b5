"""Find out why pods are missing, objects are refused, or a Service does not respond."""
