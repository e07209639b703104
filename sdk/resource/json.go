package resource

import (
	"encoding/json"
	"errors"
)

// jsonResource is mesos.v1's Resource in Mesos's JSON, limited to the fields this package supports. Unknown
// fields are ignored.
type jsonResource struct {
	Name           string            `json:"name"`
	Type           string            `json:"type"`
	Scalar         *jsonScalar       `json:"scalar,omitempty"`
	Ranges         *jsonRanges       `json:"ranges,omitempty"`
	Set            *jsonSet          `json:"set,omitempty"`
	Role           *string           `json:"role,omitempty"`
	Reservation    *jsonReservation  `json:"reservation,omitempty"`
	Reservations   []jsonReservation `json:"reservations,omitempty"`
	Disk           *jsonDisk         `json:"disk,omitempty"`
	ProviderID     *jsonID           `json:"provider_id,omitempty"`
	AllocationInfo *jsonAllocation   `json:"allocation_info,omitempty"`
	Revocable      *struct{}         `json:"revocable,omitempty"`
	Shared         *struct{}         `json:"shared,omitempty"`
}

type jsonScalar struct {
	Value json.Number `json:"value"`
}

type jsonRanges struct {
	Range []jsonRange `json:"range"`
}

type jsonRange struct {
	Begin uint64 `json:"begin"`
	End   uint64 `json:"end"`
}

// UnmarshalJSON also takes numbers in quotes, as Mesos does.
func (r *jsonRange) UnmarshalJSON(text []byte) error {
	ends := struct{ Begin, End json.Number }{"0", "0"}
	if err := json.Unmarshal(text, &ends); err != nil {
		return err
	}
	return errors.Join(json.Unmarshal([]byte(ends.Begin), &r.Begin), json.Unmarshal([]byte(ends.End), &r.End))
}

type jsonSet struct {
	Item []string `json:"item"`
}

type jsonID struct {
	Value string `json:"value"`
}

type jsonAllocation struct {
	Role string `json:"role"`
}

type jsonLabels struct {
	Labels []jsonLabel `json:"labels"`
}

type jsonLabel struct {
	Key   string  `json:"key"`
	Value *string `json:"value,omitempty"`
}

type jsonReservation struct {
	Type      string      `json:"type,omitempty"`
	Role      string      `json:"role,omitempty"`
	Principal *string     `json:"principal,omitempty"`
	Labels    *jsonLabels `json:"labels,omitempty"`
}

type jsonDisk struct {
	Persistence *jsonPersistence `json:"persistence,omitempty"`
	Volume      *jsonVolume      `json:"volume,omitempty"`
	Source      *jsonSource      `json:"source,omitempty"`
}

type jsonPersistence struct {
	ID        string  `json:"id"`
	Principal *string `json:"principal,omitempty"`
}

type jsonVolume struct {
	Mode          string `json:"mode"`
	ContainerPath string `json:"container_path"`
	HostPath      string `json:"host_path,omitempty"`
}

type jsonSource struct {
	Type     string      `json:"type"`
	Path     *jsonRoot   `json:"path,omitempty"`
	Mount    *jsonRoot   `json:"mount,omitempty"`
	Vendor   string      `json:"vendor,omitempty"`
	ID       string      `json:"id,omitempty"`
	Metadata *jsonLabels `json:"metadata,omitempty"`
	Profile  string      `json:"profile,omitempty"`
}

type jsonRoot struct {
	Root string `json:"root,omitempty"`
}
