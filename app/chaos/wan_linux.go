package chaos

import (
	"errors"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// networkAttributes are namespaceAttributes with an empty network namespace.
func networkAttributes() *syscall.SysProcAttr {
	attributes := namespaceAttributes()
	attributes.Cloneflags |= syscall.CLONE_NEWNET
	return attributes
}

// openTunnel creates a TUN device with an address in a /24 network. With unshare, it first moves the
// calling thread to a new network namespace.
func openTunnel(ip string, unshare bool) (*os.File, error) {
	const name = "wan0"
	if unshare {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return nil, err
		}
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(socket) //nolint:errcheck // It carries no data.
	device, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		setFlags(device, unix.TUNSETIFF, name, unix.IFF_TUN|unix.IFF_NO_PI),
		setAddress(socket, unix.SIOCSIFADDR, name, ip),
		setAddress(socket, unix.SIOCSIFNETMASK, name, "255.255.255.0"),
		setFlags(socket, unix.SIOCSIFFLAGS, name, unix.IFF_UP|unix.IFF_NOARP),
		setFlags(socket, unix.SIOCSIFFLAGS, "lo", unix.IFF_UP),
	); err != nil {
		return nil, errors.Join(err, unix.Close(device))
	}
	return os.NewFile(uintptr(device), name), nil
}

func setFlags(fd int, operation uint, name string, flags uint16) error {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	req.SetUint16(flags)
	return unix.IoctlIfreq(fd, operation, req)
}

func setAddress(fd int, operation uint, name, ip string) error {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	if err := req.SetInet4Addr(net.ParseIP(ip).To4()); err != nil {
		return err
	}
	return unix.IoctlIfreq(fd, operation, req)
}
