package agent

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// randomUUID returns a version 4 UUID made with Config.Random.
func (a *Agent) randomUUID() [16]byte {
	var u [16]byte
	binary.BigEndian.PutUint64(u[:8], a.cfg.Random.Uint64())
	binary.BigEndian.PutUint64(u[8:], a.cfg.Random.Uint64())
	u[6] = u[6]&0x0f | 0x40
	u[8] = u[8]&0x3f | 0x80
	return u
}

// unknownUUID returns the id of the status update for an unknown task. It's always the same for the same task, so
// whoever asks twice gets the same update twice.
func (a *Agent) unknownUUID(framework, task string) [16]byte {
	sum := sha256.Sum256([]byte(a.agentID + "/" + framework + "/" + task))
	u := [16]byte(sum[:16])
	u[6] = u[6]&0x0f | 0x80 // version 8: the contents are up to us
	u[8] = u[8]&0x3f | 0x80
	return u
}

func (a *Agent) randomID() string {
	u := a.randomUUID()
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[0:4], u[4:6], u[6:8], u[8:10], u[10:])
}
