package authorizer

import "strings"

// Access says whether a request only reads, or can change something.
type Access string

// The kinds of access.
const (
	Read  Access = "read"
	Write Access = "write"
)

// Access returns whether a request with this action reads or writes. method is the "method" field of the request's
// object, if any. It only matters for GetEndpointWithPath, which can do both.
func (a Action) Access(method string) Access {
	if a == GetEndpointWithPath && method != "GET" {
		return Write
	}
	switch verb, _, _ := strings.Cut(string(a), "_"); {
	case verb == "view", verb == "get", verb == "wait", a == AccessSandbox, a == AccessMesosLog, a == AttachContainerOutput:
		return Read
	default:
		return Write
	}
}
