"""`--prepare`: a playbook or script of the user's that gives the nodes what their servers have."""
