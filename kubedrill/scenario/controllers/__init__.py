"""Find out whether controllers work again after the control plane has failed.

Start with `controller_check.py`. docs/why-watches-go-deaf.md explains the method.
"""
