"""Fixes for the findings of `checkup`: whether a change is safe, and how it is written."""
