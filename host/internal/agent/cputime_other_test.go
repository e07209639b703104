//go:build !linux

package agent

import "time"

// threadTime returns 0: only Linux measures it.
func threadTime() time.Duration { return 0 }
