package chaos

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// With -delay, the servers listen on nearHost and are addressed as farHost. Packets for farHost
// leave through a TUN device, and return later with their two addresses exchanged. Unlike a relay,
// this also delays handshakes, and lets the port of a dead process refuse connections.
const (
	nearHost = "10.79.0.1"
	farHost  = "10.79.0.2"
)

// delayLine returns the packets of a TUN device to it after a fixed time.
type delayLine struct {
	device *os.File
	wg     sync.WaitGroup
}

// open creates the device. This process must have a network namespace of its own.
func (d *delayLine) open(delay time.Duration) error {
	device, err := openTunnel(nearHost, false)
	if err != nil {
		return fmt.Errorf("-delay needs network namespaces and /dev/net/tun: %w", err)
	}
	d.start(device, delay)
	return nil
}

func (d *delayLine) start(device *os.File, delay time.Duration) {
	d.device = device
	inFlight := make(chan packet, maxInFlight)
	d.wg.Go(func() {
		for p := range inFlight {
			time.Sleep(time.Until(p.due))
			_, _ = device.Write(p.data) // TCP repeats a lost packet.
		}
	})
	d.wg.Go(func() {
		defer close(inFlight)
		for {
			data := make([]byte, maxPacketBytes)
			n, err := device.Read(data)
			if err != nil {
				return
			}
			if exchangeAddresses(data[:n]) {
				inFlight <- packet{data[:n], time.Now().Add(delay)}
			}
		}
	})
}

// exchangeAddresses exchanges the source and the destination of an IPv4 packet, which changes none of
// its checksums. It returns false for any other packet.
func exchangeAddresses(p []byte) bool {
	if len(p) < ipv4HeaderBytes || p[0]>>4 != 4 {
		return false
	}
	source := (*[4]byte)(p[12:])
	destination := (*[4]byte)(p[16:])
	*source, *destination = *destination, *source
	return true
}

func (d *delayLine) close() {
	if d.device != nil {
		_ = d.device.Close()
	}
	d.wg.Wait()
}

// usesDelayLine reports whether the cluster needs a delayLine. Sites have links of their own.
func (o clusterOptions) usesDelayLine() bool { return o.delay > 0 && siteLayouts[o.mode] == nil }

// hosts returns the IP address on which the servers listen, and the one at which they are reached.
func (o clusterOptions) hosts() (bound, reached string) {
	if o.usesDelayLine() {
		return nearHost, farHost
	}
	return loopback, loopback
}
