// Package transport opens the connections that package link uses. An agent finds the leading master and connects to it, over TLS or a Unix
// socket. A master accepts agents only while it's the leader. Its Unix socket is open only to its own user and root.
package transport
