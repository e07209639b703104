// Package transport opens the connections that package link uses. An agent finds the leading master and connects to it, over TLS or a Unix
// socket. A master accepts agents only while it leads, and on its socket only from its own user or root.
package transport
