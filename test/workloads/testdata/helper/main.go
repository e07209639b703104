// Command helper runs the probes that a shell can't: `helper listen PORT`, `helper raw PROTOCOL` and `helper threads COUNT`.
package main

import (
	"log"
	"net"
	"os"
	"runtime"
	"strconv"
)

func main() {
	number, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	switch os.Args[1] {
	case "listen":
		_, err = net.Listen("tcp", "127.0.0.1:"+os.Args[2])
	case "raw":
		_, err = net.ListenPacket("ip4:"+os.Args[2], "127.0.0.1")
	case "threads":
		startThreads(number)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func startThreads(number int) {
	started := make(chan struct{})
	for range number {
		go func() {
			runtime.LockOSThread()
			started <- struct{}{}
			select {}
		}()
		<-started
	}
}
