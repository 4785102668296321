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
	return s.write(term, func(b *definition.Batch) error {
		subjects := s.Quotas().Len()
		for i, q := range list {
			if err := quota.Validate(q); err != nil {
				return code.New(code.InvalidParameter, "%v", err)
			}
			if !s.Quotas().Has(q.Subject) {
				subjects++
			}
			c := change{Op: opQuota, Quota: &list[i]}
			s.put(b, describeChange(b, c, nil, ""), c)
		}
		if subjects > maxQuotaSubjects {
			return code.New(code.InvalidParameter, "at most %d subjects can have quotas", maxQuotaSubjects)
		}
		return nil
	})
}
