//go:build !linux

package main

// serveFolder does nothing: only agents on Linux have volumes.
func serveFolder([]string) {}
