package rpc

import (
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store/backup"
)

// BackupHandlers serves `castor backup`. Its requests give access to the whole store.
type BackupHandlers struct {
	Backups             *backup.Service
	Cluster, BrokerName string
	// Members returns the names of the cluster's other broker groups.
	Members func() []string
}

// Begin serves BEGIN_BACKUP.
func (x *BackupHandlers) Begin(r *remoting.Request, request *backup.Request) error {
	names := backup.Manifest{Cluster: x.Cluster, BrokerName: x.BrokerName, Members: x.Members()}
	id, err := x.Backups.Begin(names, request.Offered...)
	if err != nil {
		return err
	}
	return r.OK(nil, []byte(id))
}

// Read serves READ_BACKUP.
func (x *BackupHandlers) Read(r *remoting.Request, request *backup.Request) error {
	data, err := x.Backups.Read(request.ID, request.Position)
	if err != nil {
		return err
	}
	return r.OK(nil, data)
}

// End serves END_BACKUP.
func (x *BackupHandlers) End(r *remoting.Request, request *backup.Request) error {
	x.Backups.End(request.ID, request.Saved)
	return r.OK(nil, nil)
}
