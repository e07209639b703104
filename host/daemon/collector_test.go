package daemon

import "testing"

func TestManyStreamsAllowMoreGarbage(t *testing.T) {
	t.Setenv("GOGC", "")
	var c frugalCollector
	defer c.stop()
	for _, tt := range []struct{ streams, want int }{
		{0, frugalPercent}, {manyStreams - 1, frugalPercent}, {manyStreams, streamsPercent}, {manyStreams / 2, streamsPercent}, {0, frugalPercent},
	} {
		if c.update(true, tt.streams); c.percent != tt.want {
			t.Errorf("%d%% with %d streams, want %d%%", c.percent, tt.streams, tt.want)
		}
	}
}
