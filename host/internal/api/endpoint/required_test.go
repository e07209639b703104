package endpoint

import (
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A map entry can have its value twice. If only the second one lacks a required field, the library doesn't notice.
func TestRequiredFieldInRepeatedMapValue(t *testing.T) {
	t.Parallel()
	const valid = "\x0a\x01v\x12\x04\x1a\x02\x08\x01"
	const secret = "\x1a\x0b\x0a\x01k\x12\x02\x08\x01\x12\x02\x12\x00"
	m := &mesos.Volume_Source_CSIVolume_StaticProvisioning{}
	if err := decode(Protobuf, []byte(valid), m, maxFloats); err != nil {
		t.Fatal(err)
	}
	t.Log("the library's error:", proto.Unmarshal([]byte(valid+secret), m))
	if err := decode(Protobuf, []byte(valid+secret), m, maxFloats); err == nil {
		t.Errorf("accepted %v", m)
	}
}
