package initproto

// OutputProbe is like Probe or QuietProbe, but also returns output. If the command fails, the reply has the wait
// status, followed by the last MaxProbeOutput bytes of output. The request was added in version 6.
const OutputProbe = 10

// MaxProbeOutput is the maximum number of bytes of a command's output in a reply.
const MaxProbeOutput = 200

// OutputProbeRequest returns the request to run a probe and keep the end of its output.
func OutputProbeRequest(index uint32, quiet bool) Message {
	var c codec
	c.uint32(&index)
	c.bool(&quiet)
	return Message{Version: 6, Kind: OutputProbe, Body: c.b}
}

// ParseOutputProbe reads the body of OutputProbe.
func ParseOutputProbe(b []byte) (index uint32, quiet bool, err error) {
	c := codec{b: b, reading: true}
	c.uint32(&index)
	c.bool(&quiet)
	if c.bad {
		return 0, false, errMalformed
	}
	return index, quiet, nil
}

// ParseProbeReply reads the body of the reply to any kind of probe.
func ParseProbeReply(b []byte) (waitStatus uint32, output string) {
	if len(b) < 4 {
		return 0, ""
	}
	return getUint32(b), string(b[4:])
}
