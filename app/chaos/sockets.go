package chaos

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// socketInode returns the inode of the socket with these addresses.
func socketInode(local, remote net.Addr) (string, error) {
	f, err := os.Open("/proc/net/tcp")
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	localText := procAddr(local)
	remoteText := procAddr(remote)
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) > 9 && fields[1] == localText && fields[2] == remoteText {
			return fields[9], nil
		}
	}
	return "", errors.New(
		"cannot tell which process has opened a connection: /proc/net/tcp lists no socket with its addresses")
}

// procAddr formats an address as /proc/net/tcp does on a little-endian machine.
func procAddr(a net.Addr) string {
	at := a.(*net.TCPAddr).AddrPort()
	ip := at.Addr().Unmap().As4()
	return fmt.Sprintf("%02X%02X%02X%02X:%04X", ip[3], ip[2], ip[1], ip[0], at.Port())
}

func hasSocket(pid int, inode string) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	entries, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		to, err := os.Readlink(filepath.Join(dir, e.Name()))
		return err == nil && to == "socket:["+inode+"]"
	})
}
