//go:build linux && cgo

// Command isolator-gpu is an isolator plugin that gives tasks NVIDIA GPUs of their own.
package main

import (
	"context"
	"os"

	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/gpu"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-gpu/nvidia"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	serve.Isolator("gpu", version.Number(), open, serve.Doc("Gives tasks NVIDIA GPUs of their own. Needs isolator-cgroups, which keeps other tasks away from them."))
}

func open(ctx context.Context, host sdk.Host, c gpu.Config) (*gpu.Isolator, error) {
	driver, err := nvidia.Open(c, host.Logger)
	if err != nil {
		return nil, err
	}
	i, err := gpu.New(ctx, host, c, driver)
	if err != nil {
		return nil, err
	}
	go func() {
		if i.AwaitLateAnswer() || driver.AwaitStart(context.WithoutCancel(ctx)) { // GPUs are only found at the start
			host.Logger.Info("NVIDIA's driver has become available; exiting so that the agent restarts the plugin")
			os.Exit(0)
		}
	}()
	return i, nil
}
