package master

// Borrowed is ignored. Only the simulator still sends it.
type Borrowed struct {
	Principal string
	Bytes     int
}

func (Borrowed) subject(*Master) subject { return subject{} }
func (Borrowed) handle(*Master)          {}
