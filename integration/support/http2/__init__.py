"""A peer that speaks HTTP/2 frame by frame."""
