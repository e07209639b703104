package mesosjson_test

import (
	"errors"
	"runtime"
	"slices"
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

// The path of everything below a map's key repeats the key. This test isn't parallel, because it counts allocations.
func TestMissingFieldsBelowLongKey(t *testing.T) {
	key := strings.Repeat("k", 256<<10)
	for name, element := range map[string]string{"complete elements": `{}`, "incomplete elements": `{"quantities":{"cpus":{}}}`} {
		data := []byte(`{"offer_filters":{"` + key + `":{"min_allocatable_resources":{"quantities":[` + strings.Repeat(element+",", 100) + `{}]}}}}`)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := mesosjson.Unmarshal(data, &mesos.FrameworkInfo{})
		runtime.ReadMemStats(&after)
		if _, ok := errors.AsType[*mesosjson.MissingError](err); !ok {
			t.Errorf("%s: got error %.200v, want missing fields", name, err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 20*uint64(len(data)) {
			t.Errorf("%s: decoding %d bytes allocated %d", name, len(data), used)
		}
	}
}

// Missing builds paths only for the items that it reports. This test isn't parallel, because it counts allocations.
func TestMissingFieldsInLongList(t *testing.T) {
	const items = 20_000
	for name, item := range map[string]*mesos.Label{"complete items": {Key: new("k")}, "incomplete items": {}} {
		m := &mesos.Labels{Labels: append(slices.Repeat([]*mesos.Label{item}, items), &mesos.Label{})}
		var missing []string
		if n := testing.AllocsPerRun(1, func() { missing = mesosjson.Missing(m) }); n > items/4 || len(missing) == 0 {
			t.Errorf("%s: %.0f allocations for %d paths", name, n, len(missing))
		}
	}
}

// Base64 can have any number of line breaks. Limits count only the decoded bytes, so those must not keep more memory.
func TestLineBreaksInBytesTakeNoMemory(t *testing.T) {
	t.Parallel()
	for encoded, want := range map[string]string{"": "", `YW\r\nJj`: "abc", "YQ==": "a"} {
		got := &mesos.UUID{}
		err := mesosjson.Unmarshal([]byte(`{"value":"`+encoded+strings.Repeat(`\n`, 10_000)+`"}`), got)
		if err != nil || got.Value == nil || string(got.Value) != want || cap(got.Value) > 16 {
			t.Errorf("%q: got %q with room for %d bytes, error %v", encoded, got.Value, cap(got.Value), err)
		}
	}
}

// Limits on a call's memory assume that its text is copied only once or twice. This test isn't parallel, because it counts allocations.
func TestMemoryForLongValues(t *testing.T) {
	const n = 1 << 20
	accents, digits := strings.Repeat("é", n), strings.Repeat("9", n)
	for name, tt := range map[string]struct {
		text   string
		valid  bool
		copies int
	}{
		"not ASCII":            {`{"hostname":"` + accents + `"}`, true, 2},
		"escapes":              {`{"hostname":"` + strings.Repeat(`\"abcdef`, n/4) + `"}`, true, 2},
		"text before an error": {`{"hostname":"` + accents + `","port":true}`, false, 2},
		"text without an end":  {`{"hostname":"` + accents + `\`, false, 1},
		"integer":              {`{"port":` + digits + `}`, false, 0},
		"unsigned integer":     {`{"resources":{"ranges":{"range":{"begin":` + digits + `}}}}`, false, 0},
		"float":                {`{"resources":{"scalar":{"value":` + digits + `}}}`, false, 0},
	} {
		data := []byte(tt.text)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := mesosjson.Unmarshal(data, &mesos.AgentInfo{})
		runtime.ReadMemStats(&after)
		if (err == nil) != tt.valid {
			t.Errorf("%s: got error %.200v, want valid = %v", name, err, tt.valid)
		}
		if used := int(after.TotalAlloc - before.TotalAlloc); used > tt.copies*len(data)+len(data)/2 {
			t.Errorf("%s: decoding %d bytes allocated %d, want about %d copies", name, len(data), used, tt.copies)
		}
	}
}
