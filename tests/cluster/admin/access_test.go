package admin

// usersAndRules runs as the local operator of a broker without access control.
func usersAndRules(c *cluster) {
	c.must("createUser -c DefaultCluster -u root -p root-pw -t Super", `^create user to $BROKER success\.\n$`)
	c.must("createUser -b $BROKER -u bob -p bob-pw", `success`)
	c.must("createUser -b $BROKER -u bob -p bob-pw", `success`)
	c.refused("createUser -b $BROKER -u bob -p other-pw", `CODE: 16  DESC: The user is existed`)
	c.must("updateUser -b $BROKER -u bob -p new-pw", `^update user to $BROKER success`)
	c.refused("updateUser -b $BROKER -u bob -s off", `neither enable nor disable`)
	c.findsNothing("getUser -b $BROKER -u eve", "no user")
	c.must("listUser -b $BROKER -f bo --showSecrets", `^#UserName .*\nbob +\*{6} +Normal +enable +\n$`)
	c.refused("copyUser -f $BROKER -t $BROKER", `as a super user`)

	c.t.Setenv("ROCKETMQ_ACCESS_KEY", "root")
	c.t.Setenv("ROCKETMQ_SECRET_KEY", "root-pw")
	c.must("getUser -b $BROKER -u bob", `bob +\*{6} `)
	c.must("getUser -b $BROKER -u bob --showSecrets --json", `"password": "new-pw"`)
	c.must("copyUser -f $BROKER -t $BROKER -u bob", `^copy user of bob from $BROKER to $BROKER success\.\n$`)

	c.must("createAcl -b $BROKER -s User:bob -r Topic:*,Group:* -a Pub,Sub -i 10.0.0.0/24 -d Allow", `^create acl to`)
	c.warns("updateAcl -b $BROKER -s User:bob -r Topic:Test -a Pub -d Deny", "does not exist")
	c.must("updateAcl -b $BROKER -s User:bob -r Topic:* -a Pub,Sub -i 10.0.0.0/24 -d Allow", `^update acl to`)
	c.refused("createAcl -b $BROKER -s User:eve -r * -a Pub -d Allow", `The subject of User:eve is not exist`)
	c.refused("createAcl -b $BROKER -s User:bob -r * -a Publish -d Allow", `"Publish" is none of`)
	c.must("copyAcl -f $BROKER -t $BROKER", `^copy acl of User:bob from`)
	c.must("getAcl -b $BROKER -s User:bob", `User:bob +Custom +Group:\* +\[Pub, Sub\] +\[10.0.0.0/24\] +Allow`)
	c.must("listAcl -c DefaultCluster -r Test", `^#Subject .*\nUser:bob +Custom +Topic:Test +\[Pub\] +null +Deny +\n$`)
	c.must("explainAcl -b $BROKER -s User:bob -r Topic:Test -a Pub", `Allow +authorization is off; .* Deny Pub on`)
	c.must("deleteAcl -b $BROKER -s User:bob -r Topic:Test,Group:*", `^delete acl to`)
	c.must("listAcl -b $BROKER", `^#Subject .*\n.*Topic:\*.*\n$`)
	c.must("deleteUser -b $BROKER -u bob", `^delete user to`)
	c.must("listAcl -b $BROKER --json", `^\[\]\n$`)
}

func quotas(c *cluster) {
	c.must("createUser -b $BROKER -u bob -p bob-pw", `success`)
	c.must("updateQuota -c DefaultCluster -s User:bob,Topic:T --messagesIn 50 --bytesOut 7",
		`^update quota to $BROKER`)
	c.refused("updateQuota -b $BROKER -s User:bob", "no quota is given")
	c.refused("updateQuota -b $BROKER -s Group:G --timers 1", "cannot have the quota")
	c.must("updateQuota -b $BROKER -s User:bob --bytesOut 0", "success")
	c.must("listQuota -c DefaultCluster -s bob", `^#Broker .*\n$BROKER +User:bob +messagesIn +50 +0.00 +0\n$`)
	c.must("deleteQuota -b $BROKER -s User:bob,Topic:T", `^delete quota to $BROKER`)
	c.must("listQuota -b $BROKER --json", `^\[\]\n$`)
}
