"""Clients, servers and stages around the balancer."""
