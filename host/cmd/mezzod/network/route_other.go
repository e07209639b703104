//go:build !linux

package network

// kernelRoutes returns nil, because containers can join the cluster network only on Linux.
func kernelRoutes() Routes { return nil }
