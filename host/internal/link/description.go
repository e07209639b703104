package link

import (
	"bytes"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// lastDescription is the framework's description in a connection's latest launch. Each launch has one, which can be tens of KB. Without this,
// one ACCEPT could send hundreds of MB ahead of other tenants' messages.
type lastDescription []byte

// omit removes a launch's description if it's the same as the last one.
func (last *lastDescription) omit(msg *linkv1.ToAgent) {
	switch run := msg.FirstLaunch(); {
	case run == nil:
	case bytes.Equal(run.FrameworkInfo, *last):
		run.FrameworkInfo = nil
	default:
		*last = run.FrameworkInfo
	}
}

// restore undoes omit. Launches with the same description then share its memory, even if the master has sent it again.
func (last *lastDescription) restore(msg *linkv1.ToAgent) {
	switch run := msg.FirstLaunch(); {
	case run == nil:
	case len(run.FrameworkInfo) == 0, bytes.Equal(run.FrameworkInfo, *last):
		run.FrameworkInfo = *last
	default:
		*last = run.FrameworkInfo
	}
}
