package config

import (
	"testing"
	"time"

	"github.com/zclconf/go-cty/cty"
)

func TestRate(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"2/10mins": 5 * time.Minute, "1/1s": time.Second, "": 0, "3": 0, "0/1s": 0, "-1/1s": 0, "1/0s": 0, "1/-1s": 0, "x/1s": 0,
	} {
		var r Rate
		if err := rate("limit", &r).set(cty.StringVal(text)); r.Interval() != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %v and %v, want %v", text, r.Interval(), err, want)
		}
	}
}
