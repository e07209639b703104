package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// healthFlags are the flags of 'mezzo run' for a health check.
type healthFlags struct {
	command, http   string
	interval, grace time.Duration
}

func (f *healthFlags) add(fl *pflag.FlagSet) {
	fl.StringVar(&f.command, "health-cmd", "", "kill the task if this `COMMAND` fails in its container 3 times in a row")
	fl.StringVar(&f.http, "health-http", "", "kill the task if a request to its `PORT[/PATH]` fails 3 times in a row")
	fl.DurationVar(&f.interval, "health-interval", 10*time.Second, "time between health checks")
	fl.DurationVar(&f.grace, "health-grace", time.Minute, "time that the task may take to become healthy")
}

// addCheck adds the health check to the task.
func (f *healthFlags) addCheck(t *mesos.TaskInfo) error {
	h := &mesos.HealthCheck{
		DelaySeconds: proto.Float64(0), IntervalSeconds: proto.Float64(f.interval.Seconds()), GracePeriodSeconds: proto.Float64(f.grace.Seconds()),
	}
	switch {
	case f.interval < 0 || f.grace < 0:
		return errors.New("--health-interval and --health-grace cannot be negative")
	case f.command != "" && f.http != "":
		return errors.New("use either --health-cmd or --health-http")
	case f.command != "":
		h.Type, h.Command = mesos.HealthCheck_COMMAND.Enum(), &mesos.CommandInfo{Value: &f.command}
	case f.http != "":
		number, path, _ := strings.Cut(f.http, "/")
		port, err := strconv.ParseUint(number, 10, 16)
		if err != nil || port == 0 {
			return fmt.Errorf("--health-http must be PORT or PORT/PATH, not %q", f.http)
		}
		h.Type, h.Http = mesos.HealthCheck_HTTP.Enum(), &mesos.HealthCheck_HTTPCheckInfo{Port: proto.Uint32(uint32(port)), Path: proto.String("/" + path)}
	default:
		return nil
	}
	t.HealthCheck = h
	return nil
}
