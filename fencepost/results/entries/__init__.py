"""What is said about one bug: its title, proof, log lines and explanation. Every command shows the same entry."""
