package record

import "github.com/mezzo-cluster/mezzo/internal/encoding/protofield"

// These values are in the durable store, because a reboot must not change what an agent has reserved.

// Reserved lists the agent's dynamically reserved resources and persistent volumes.
type Reserved struct {
	// Resources is an encoded mesos.v1.Offer.Operation.Reserve.
	Resources []byte
}

// Encode returns the value.
func (r Reserved) Encode() []byte { return newWriter().bytes(1, r.Resources) }

// ReadReserved decodes a Reserved.
func ReadReserved(value []byte) (Reserved, error) {
	var r Reserved
	err := read(value, map[protofield.Number]any{1: &r.Resources})
	return r, err
}

// Operation is an offer operation that has ended or waits for a resource provider. It's kept until its end is acknowledged.
type Operation struct {
	UUID                 []byte
	Framework, Principal string
	// Info is an encoded mesos.v1.Offer.Operation.
	Info []byte
	// State is a mesos.v1.OperationState.
	State   uint64
	Message string
	// Status is the UUID of the status that says how the operation ended.
	Status []byte
	// Converted is what a resource provider has made: an encoded mesos.v1.Offer.Operation.Reserve.
	Converted []byte
}

// Encode returns the value.
func (o Operation) Encode() []byte {
	return newWriter().bytes(1, o.UUID).text(2, o.Framework).text(3, o.Principal).bytes(4, o.Info).number(5, o.State).
		text(6, o.Message).bytes(7, o.Status).bytes(8, o.Converted)
}

// ReadOperation decodes an Operation.
func ReadOperation(value []byte) (Operation, error) {
	var o Operation
	err := read(value, map[protofield.Number]any{
		1: &o.UUID, 2: &o.Framework, 3: &o.Principal, 4: &o.Info, 5: &o.State, 6: &o.Message, 7: &o.Status, 8: &o.Converted,
	})
	return o, err
}
