"""Examine etcd after a runbook has restored it from a snapshot."""
