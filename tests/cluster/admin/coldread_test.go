package admin

func coldReads(c *cluster) {
	c.must("updateColdDataFlowCtrGroupConfig -c DefaultCluster -g billing -v 4096", "success")
	c.must("getColdDataFlowCtrInfo -b $BROKER", `"configTable":\{\s*"billing":4096`)
	c.must("removeColdDataFlowCtrGroupConfig -c DefaultCluster -g billing", "success")
	c.must("getColdDataFlowCtrInfo -b $BROKER", `"configTable":\{\}`)
	c.refused("setCommitLogReadAheadMode -b $BROKER -m 2", "must be 0")
	c.must("setCommitLogReadAheadMode -b $BROKER -m 1", "readAhead mode")
	c.must("getBrokerConfig -b $BROKER", `dataReadAheadEnable\s*=\s*false`)
	c.refused("giveUpColdObject -b $BROKER -k missing", "no object|not an object|missing")
	c.refused("takeOverColdObjects -b $BROKER", "no inherited objects")
}
