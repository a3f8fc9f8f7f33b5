"""The individual steps of a bring-up."""
