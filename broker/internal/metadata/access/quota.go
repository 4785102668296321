package access

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// maxQuotaSubjects bounds the subjects that have quotas, and maxQuotaBatch those of one request.
	maxQuotaSubjects = 100_000
	maxQuotaBatch    = 1000
)

// Quotas returns the quotas that are in force.
func (s *Service) Quotas() *quota.Table { return &s.deps.State.quotas }

// UpdateQuotas applies all of the changes, or none if one is invalid. The subjects need not exist.
func (s *Service) UpdateQuotas(list []adminext.Quota) error {
	if len(list) == 0 || len(list) > maxQuotaBatch {
		return code.New(code.InvalidParameter, "a request changes 1 to %d subjects, not %d", maxQuotaBatch, len(list))
	}
	term := s.journal.Accepting()
	if term == nil {
		return brokerapi.ErrNotMaster
	}
	var subjects []definition.ID
	for _, q := range list {
		if err := quota.Validate(q); err != nil {
			return code.New(code.InvalidParameter, "%v", err)
		}
		subjects = append(subjects, quotaID(q.Subject))
	}
	return s.write(term, subjects, func(b *batch) error {
		if !s.admitQuotas(subjects) {
			return code.New(code.InvalidParameter, "at most %d subjects can have quotas", maxQuotaSubjects)
		}
		for i := range list {
			c := change{Op: opQuota, Quota: &list[i]}
			if err := s.put(b, describeChange(b, c, nil, ""), c); err != nil {
				return err
			}
		}
		return nil
	})
}

// admitQuotas counts some subjects, and reports whether they keep within maxQuotaSubjects.
func (s *Service) admitQuotas(subjects []definition.ID) bool {
	a := &s.admitted
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range subjects {
		a.quotas[id.Name] = true
	}
	added := 0
	for subject := range a.quotas {
		if !s.Quotas().Has(subject) {
			added++
		}
	}
	return s.Quotas().Len()+added <= maxQuotaSubjects // Len is read last, so it lacks no subject.
}
