package chaos

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// siteDelay is the time that a packet takes from one site to another.
	siteDelay = 5 * time.Millisecond
	// maxInFlight bounds the packets on one link. Further ones are dropped.
	maxInFlight = 4096

	ipv4HeaderBytes, maxPacketBytes = 20, 1500
)

// The sites. The first is the namespace of this process, with the clients and the name server.
const (
	clientSite = iota
	siteA
	siteB
	siteC
	siteCount
)

// wan connects network namespaces by relaying IP packets between their TUN devices. It needs no
// netem in the kernel. A cut drops packets silently, as the loss of a data centre does.
type wan struct {
	delay time.Duration // Added to siteDelay.
	sites [siteCount]*site
	cuts  [siteCount][siteCount]atomic.Bool
	wg    sync.WaitGroup
}

// site is a network namespace with one address.
type site struct {
	zone, ip string
	device   *os.File
	calls    chan func() // Runs functions on a thread in the namespace.
}

type packet struct {
	data []byte
	due  time.Time
}

// open creates the sites. This process must have a network namespace of its own. Call close after
// an error too.
func (w *wan) open() error {
	for i := range w.sites {
		s := &site{zone: string(rune('a' + i - siteA)), ip: fmt.Sprint("10.78.0.", i+1), calls: make(chan func())}
		w.sites[i] = s
		w.wg.Go(func() {
			runtime.LockOSThread() // The thread ends with the goroutine.
			for call := range s.calls {
				call()
			}
		})
		err := s.run(func() (err error) {
			s.device, err = openTunnel(s.ip, i != clientSite)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot simulate a data center, which needs network namespaces and /dev/net/tun: %w", err)
		}
	}
	for i := range w.sites {
		w.wg.Go(func() { w.route(i) })
	}
	return nil
}

// run calls f in the site's namespace, which child processes inherit. A nil site calls it directly.
func (s *site) run(f func() error) error {
	if s == nil {
		return f()
	}
	result := make(chan error, 1)
	s.calls <- func() { result <- f() }
	return <-result
}

// route relays the packets that one site sends, until its device is closed.
func (w *wan) route(from int) {
	var links [siteCount]chan packet
	for to := range links {
		links[to] = make(chan packet, maxInFlight)
		defer close(links[to])
		w.wg.Go(func() {
			for p := range links[to] {
				time.Sleep(time.Until(p.due))
				if !w.cuts[from][to].Load() {
					_, _ = w.sites[to].device.Write(p.data) // TCP repeats a lost packet.
				}
			}
		})
	}
	for {
		data := make([]byte, maxPacketBytes)
		n, err := w.sites[from].device.Read(data)
		if err != nil {
			return
		}
		to := int(data[ipv4HeaderBytes-1]) - 1 // The header ends with the destination address.
		if n < ipv4HeaderBytes || data[0]>>4 != 4 || to < 0 || to >= siteCount {
			continue
		}
		select {
		case links[to] <- packet{data[:n], time.Now().Add(siteDelay + w.delay)}:
		default:
		}
	}
}

func (w *wan) setCut(a, b int, cut bool) {
	w.cuts[a][b].Store(cut)
	w.cuts[b][a].Store(cut)
}

func (w *wan) close() {
	for _, s := range w.sites {
		if s != nil {
			_ = s.device.Close()
			close(s.calls)
		}
	}
	w.wg.Wait()
}
