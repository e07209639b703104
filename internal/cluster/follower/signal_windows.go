package follower

import "os"

func notifyRestart(chan<- os.Signal) {}
