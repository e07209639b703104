package daemon

import (
	"os"
	"testing"
)

func TestPagesOf(t *testing.T) {
	t.Parallel()
	name, _ := os.Hostname()
	for want, c := range map[string]*Config{
		"http://[::1]:5055":         {Advertise: "[::1]:5055"},
		"https://" + name + ":5055": {Advertise: "0.0.0.0:5055", CertFile: "cert.pem"},
		"http://" + name + ":80":    {Advertise: ":80"},
	} {
		if got := c.pagesOf("web"); got != want+"/?team=web#/jobs" {
			t.Errorf("%s: got %s", c.Advertise, got)
		}
	}
}
