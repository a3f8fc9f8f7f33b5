"""Run drills on shared clusters. Start with `elsewhere.py`.

kubedrill reaches such a cluster only through the user's kubeconfig, and may lack many permissions.
"""
