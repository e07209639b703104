// Package endpoint holds what all HTTP endpoints of masters and agents have in common: libprocess's routing,
// authentication, limits, content negotiation, and replies in the wording that Mesos clients know.
//
// It knows nothing about masters, agents or frameworks. It may import host/internal/auth, host/internal/api/document, internal/server and sdk/mesos.
package endpoint
