package endpoint

import (
	"google.golang.org/protobuf/proto"
)

// Require returns a 400 unless a `Call` message has the given fields; an empty name requires nothing. The error is about the
// first field that is missing. It has Mesos's wording, with the name of the API.
func Require(call proto.Message, fields ...Name) error {
	m := call.ProtoReflect()
	for _, field := range fields {
		if field != "" && !m.Has(m.Descriptor().Fields().ByName(field)) {
			return Invalid(call, "Expecting '%s' to be present", field)
		}
	}
	return nil
}

// Invalid returns a 400 for a call that isn't valid. It begins as in Mesos, with the name of the API.
func Invalid(call proto.Message, format string, args ...any) error {
	api := call.ProtoReflect().Descriptor().FullName().Parent().Name()
	return BadRequest("Failed to validate "+string(api)+"::Call: "+format, args...)
}
