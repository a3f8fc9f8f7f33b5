"""Put stored results into sentences, for the screen and the page."""
