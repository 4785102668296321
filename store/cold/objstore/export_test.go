package objstore

import "time"

// SetAbandonAfter sets how long an S3 store keeps a failed upload.
func SetAbandonAfter(s Store, d time.Duration) { s.(*s3).abandonAfter = d }

// SetMinRenewal sets the shortest time between two fetches of an S3 store's credentials.
func SetMinRenewal(s Store, d time.Duration) { s.(*s3).keys.minRenewal = d }
