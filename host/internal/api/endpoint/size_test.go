package endpoint

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// list returns the elements of a JSON list.
func list(n int, element string) string { return strings.Repeat(element+",", n-1) + element }

// Decoding must not take much more memory than estimated, whatever the body is made of. This test doesn't run in
// parallel with others, because it counts what the whole process allocates.
func TestDecodingTakesWhatIsEstimated(t *testing.T) { //nolint:paralleltest // see above
	launch := func(task string) string {
		return `{"type":"ACCEPT","accept":{"operations":[{"type":"LAUNCH","launch":{"task_infos":[` + task + `]}}]}}`
	}
	for name, body := range map[string]string{
		"empty strings":    `{"type":"REVIVE","revive":{"roles":[` + list(100_000, `""`) + `]}}`,
		"short strings":    `{"type":"REVIVE","revive":{"roles":[` + list(100_000, `"a"`) + `]}}`,
		"empty operations": `{"type":"ACCEPT","accept":{"operations":[` + list(10_000, `{}`) + `]}}`,
		"empty tasks":      launch(list(10_000, `{}`)),
		"numbers":          launch(`{"health_check":{"http":{"statuses":[` + list(200_000, `1`) + `]}}}`),
		"maps":             `{"subscribe":{"offer_constraints":{"role_constraints":{` + list(10_000, `"a":{}`) + `}}}}`,
	} {
		for _, media := range []Media{JSON, Protobuf} {
			data := []byte(body)
			if media == Protobuf {
				call := &scheduler.Call{}
				_ = decode(JSON, data, call, maxFloats) // required fields may be missing
				data, _ = proto.MarshalOptions{AllowPartial: true}.Marshal(call)
			}
			estimate, err := decodedSize(media, data, &scheduler.Call{})
			if err != nil {
				t.Fatal(err)
			}
			took := int64(math.MaxInt64)
			for range 5 { // the decoder's buffers come from a pool, which may be empty
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				_ = decode(media, data, &scheduler.Call{}, maxFloats)
				runtime.ReadMemStats(&after)
				took = min(took, int64(after.TotalAlloc-before.TotalAlloc))
			}
			if took > estimate*3/2 { // the race detector needs some, too
				t.Errorf("%s in %v: decoding took %d KB, estimated were %d KB", name, media, took>>10, estimate>>10)
			}
		}
	}
}

// Frameworks may launch thousands of ordinary tasks with one ACCEPT.
func TestManyTasksFit(t *testing.T) {
	t.Parallel()
	resource := `{"name":"cpus","type":"SCALAR","scalar":{"value":0.1},"allocation_info":{"role":"web"}}`
	task := `{"name":"web","task_id":{"value":"web-1"},"agent_id":{"value":"S0"},"resources":[` + list(3, resource) + `],
		"command":{"value":"exec server --port 80","arguments":["a","b","c"],"environment":{"variables":[` + list(10, `{"name":"A","value":"b"}`) + `]}},
		"labels":{"labels":[` + list(3, `{"key":"a","value":"b"}`) + `]}}`
	body := []byte(`{"type":"ACCEPT","accept":{"operations":[{"type":"LAUNCH","launch":{"task_infos":[` + list(5000, task) + `]}}]}}`)
	if size, err := decodedSize(JSON, body, &scheduler.Call{}); err != nil || size > maxDecoded*3/4 {
		t.Errorf("5,000 tasks need %d MB of %d MB, %v", size>>20, maxDecoded>>20, err)
	}
}

// A call with half a million such numbers would take 25 seconds to decode, and hold up all other large calls.
func TestNumbersThatAreSlowToParseAreLimited(t *testing.T) {
	t.Parallel()
	for number, slow := range map[string]bool{
		"5e-324": true, "-1e-325": true, "0." + strings.Repeat("0", 320) + "1": true, "17976931348623158079e280": true, strings.Repeat("7", 300): true,
		"0": false, "-0.000000e+00": false, "5.551115123125783e-17": false, "0.00012345678901234567": false, "1.7976931348623157E308": false,
	} {
		for _, n := range []int{8, 9} {
			body := `{"decline":{"filters":{` + list(n, `"refuse_seconds":`+number) + `}}}`
			if err := decode(JSON, []byte(body), &scheduler.Call{}, maxFloats); (err != nil) != (slow && n == 9) {
				t.Errorf("%d times %.30s: got error %v", n, number, err)
			}
		}
	}
}

// A number that is halfway between two doubles takes ten times as long as others, and a duplicate key lets a call have 700,000 of them.
func TestFloatsAreLimited(t *testing.T) {
	t.Parallel()
	for n, accepted := range map[int]bool{100_000: true, 100_001: false} {
		for _, body := range []string{
			`{"decline":{"filters":{` + list(n, `"refuse_seconds":9007199254740993`) + `}}}`,
			`{"accept":{"filters":{},"operations":{"launch":{"task_infos":{"health_check":{"http":{"statuses":[` + list(n, `0.50000000000000000`) +
				`]}}}},"launch":null}}}`,
		} {
			if err := decode(JSON, []byte(body), &scheduler.Call{}, maxFloats); (err == nil) != accepted {
				t.Errorf("%d numbers in %.50s: got error %v", n, body, err)
			}
		}
	}
}

// Large calls are decoded one at a time, and map entries are slow.
func TestMapEntriesAreLimited(t *testing.T) {
	t.Parallel()
	for n, accepted := range map[int]bool{protofield.MaxEntries: true, protofield.MaxEntries + 1: false} {
		volume := &mesos.Volume_Source_CSIVolume_StaticProvisioning{
			VolumeId: new("v"), VolumeCapability: &mesos.Volume_Source_CSIVolume_VolumeCapability{
				AccessMode: &mesos.Volume_Source_CSIVolume_VolumeCapability_AccessMode{
					Mode: mesos.Volume_Source_CSIVolume_VolumeCapability_AccessMode_SINGLE_NODE_WRITER.Enum(),
				},
			},
			NodeStageSecrets: map[string]*mesos.Secret{}, VolumeContext: map[string]string{},
		}
		for i := range n {
			if key := fmt.Sprint(i); i%2 == 0 {
				volume.NodeStageSecrets[key] = &mesos.Secret{}
			} else {
				volume.VolumeContext[key] = ""
			}
		}
		for _, media := range []Media{JSON, Protobuf} {
			body, err := Encode(media, volume)
			if err != nil {
				t.Fatal(err)
			}
			done, err := NewCalls().Decode(t.Context(), auth.Anonymous, media, body, &mesos.Volume_Source_CSIVolume_StaticProvisioning{})
			if (err == nil) != accepted {
				t.Errorf("%d entries in %v: got the error %v", n, media, err)
			} else if accepted {
				done()
			}
		}
	}
}
