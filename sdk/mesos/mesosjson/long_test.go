package mesosjson_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Long strings are copied in pieces of 64 KiB.
func TestLongStrings(t *testing.T) {
	t.Parallel()
	for _, length := range []int{64 << 10, 64<<10 + 1, 128 << 10, 200_000} {
		plain := strings.Repeat("abcdefg", length)[:length]
		for _, text := range []string{plain, plain + "\"é", "\n" + plain, plain + `\` + plain} {
			want, got := &mesos.Label{Key: &plain, Value: &text}, &mesos.Label{}
			data, err := mesosjson.Marshal(want)
			if err == nil {
				err = mesosjson.Unmarshal(data, got)
			}
			if err != nil || !proto.Equal(got, want) {
				t.Errorf("a string of %d bytes has changed: %v", len(text), err)
			}
		}
	}
}
