"""Diagnose a runbook that broke off: where, on whose side, and what leads on."""
