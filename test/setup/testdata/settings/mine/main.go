// Command mine is a vendor's isolator. It sets $MINE to its version in each task. Version 1.2.0 looks healthy, but fails every launch.
// With 1.3.0, launches hang.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// version is set by the linker.
var version string

type config struct {
	Starts string `config:"starts" doc:"A file to which the plugin adds its version and its host name at each start."`
}

type mine struct{}

func start(_ context.Context, _ sdk.Host, c config) (*mine, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	starts, err := os.OpenFile(c.Starts, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(starts, version, host)
	return &mine{}, errors.Join(err, starts.Close())
}

func (*mine) Prepare(ctx context.Context, _ isolator.Spec) (isolator.Plan, error) {
	if version == "1.3.0" {
		<-ctx.Done()
		return isolator.Plan{}, ctx.Err()
	}
	if version == "1.2.0" {
		return isolator.Plan{}, errors.New("no license is left")
	}
	return isolator.Plan{Env: []string{"MINE=" + version}}, nil
}

func main() { serve.Isolator("mine", version, start) }
