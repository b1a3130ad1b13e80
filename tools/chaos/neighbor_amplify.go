package main

// This file remains only until the manual no longer links to it.
