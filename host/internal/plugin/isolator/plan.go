package isolator

import (
	"fmt"

	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
)

// maxText is the maximum length of messages, in bytes. The rest is cut off.
const maxText = 4 << 10

// checkPlan rejects plans that an agent can't carry out, or not safely.
func checkPlan(p contract.Plan) error {
	if len(p.Handle.Data) > handshake.MaxHandle {
		return fmt.Errorf("the handle has %d bytes, more than %d", len(p.Handle.Data), handshake.MaxHandle)
	}
	return p.Validate()
}
