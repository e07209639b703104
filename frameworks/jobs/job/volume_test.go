package job

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestInvalidMounts(t *testing.T) {
	t.Parallel()
	for task, want := range map[string]string{
		`"volume": [{"path": "a", "name": "a", "size": "2048"}]`:                            "size must be like",
		`"volume": [{"path": "a", "name": "a", "size": "1.5GB"}]`:                           "size must be like",
		`"volume": [{"path": "a", "name": "a", "size": "1GB", "options": {"size": "2GB"}}]`: "also the option size",
		`"volume": [{"path": "a", "host_path": "/a", "shared": true}]`:                      "need a name",
		`"file": [{"path": "a", "mode": "4755"}]`:                                           "octal number",
		`"file": [{"path": "a", "mode": "0"}]`:                                              "octal number",
		`"file": [{"path": "a", "mode": "rw"}]`:                                             "octal number",
		`"file": [{"path": "a"}], "files": {"a": ""}`:                                       "twice",
		`"secret": [{"name": "a", "file": "a", "mode": "2440"}]`:                            "octal number",
		`"secret": [{"name": "a", "env": "A", "mode": "0440"}]`:                             "mode needs file",
	} {
		s := specWith(t, `"task": {`+task+`}`)
		if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", task, err, want)
		}
	}
	normalized(t, `"task": {"file": [{"path": "a", "mode": "755"}], "volume": [
		{"path": "b", "name": "b", "size": "2G"}, {"path": "c", "name": "c", "driver": "ebs", "size": "20"}]}`)
}

func TestMostPorts(t *testing.T) {
	t.Parallel()
	s := specWith(t, "")
	for n := range MaxPorts {
		s.Task.Ports = append(s.Task.Ports, Port{Name: fmt.Sprintf("%062d", n), Static: 30000 + n})
	}
	for range 2 { // the client normalizes the spec, and then the scheduler does so again
		if err := s.Normalize(); err != nil {
			t.Fatal(err)
		}
	}
	s.Task.Ports = append(s.Task.Ports, Port{Name: "more"})
	if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), "1000 ports") {
		t.Errorf("got %v", err)
	}
}

func TestSevenIsSunday(t *testing.T) {
	t.Parallel()
	saturday := time.Date(2030, 1, 5, 12, 0, 0, 0, time.UTC)
	for days, want := range map[string]string{
		"7": "0", "07": "0", "7-7": "0", "7/2": "0", "1,7": "01", "5-7": "056", "0-7": "0123456", "1-7/2": "0135", "2-7/2": "246", "0-7/7": "0", "1-7/9223372036854775807": "1",
		"FRI-7": "056", "sat-SUN": "06", "SUN": "0", "SUN-SUN": "0", "*/2": "0246", "1-5": "12345",
		"8": "invalid", "5-8": "invalid", "7-1": "invalid", "8-7": "invalid", "1-7/0": "invalid", "1-7/x": "invalid", "x-7": "invalid",
	} {
		c, got := Cron{Schedule: "15 4 * * " + days, TimeZone: "UTC"}, ""
		next, err := c.Next(saturday)
		for ; err == nil && next.Before(saturday.AddDate(0, 0, 7)); next, err = c.Next(next) {
			got += fmt.Sprint(int(next.Weekday()))
		}
		if err != nil {
			got = "invalid"
		}
		if got != want {
			t.Errorf("%s: got the days %s, want %s", days, got, want)
		}
	}
}
