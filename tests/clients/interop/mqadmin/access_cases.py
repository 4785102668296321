"""mqadmin's commands for ACLs, which the broker of --peer lacks."""
from tests.clients.interop.mqadmin.world import World
from tests.lib.recommended import USER


def listAcl_of_a_user_from_castor(w: World) -> None:
    """The cluster has made this user with `castor user create`."""
    result = w.admin("listAcl", "-c", w.cluster)
    result.match(rf"^User:{USER} .*Topic:\* .*Pub.*Allow")
    result.match(rf"^User:{USER} .*Group:\* .*Sub.*Allow")
