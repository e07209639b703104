package launcher

import (
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
)

func giveSandbox(string, fetcher.Owner, fetcher.Owner, bool) error { return errors.ErrUnsupported }

func onlyRootReaches(string) bool { return false }

func (*Launcher) machineHome(context.Context, *container, *fetcher.Owner) string { return "" }
