package authorizer

import "strings"

// Access says whether a request only reads, or can change something.
type Access string

// The kinds of access.
const (
	Read  Access = "read"
	Write Access = "write"
)

// Access returns whether a request with this action reads or writes. The argument is the HTTP method from the request's
// object, if it has one. The method matters only for GetEndpointWithPath, because that action can either read or write.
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
