"""Each command of Apache's mqadmin that takes a cluster with -c, against two groups with replicas and access control.

The commands come from the jar, and each must have a case of its name, or of a name that joins several with _and_.
Cases run in the order of the source, because later ones change what earlier ones look at. The contract with the caller
is in ../run.
"""
from tests.clients.interop.clustertools import broker_cases, client_cases, definition_cases
from tests.clients.interop.clustertools.world import World
from tests.lib.checks import check, expect
from tests.lib.suites import Suite, main

CASES = [function for module in (client_cases, definition_cases, broker_cases)
         for name, function in vars(module).items()
         if getattr(function, "__module__", "") == module.__name__ and callable(function) and name[0] != "_"]


def every_command_has_run(world: World) -> None:
    commands = set(world.admin("@clusterCommands").lines())
    check("updateTopic" in commands, f"the commands of the jar are {commands}")
    expect(commands - {name for case in CASES for name in case.__name__.split("_and_")}, set(), "without a case")
    expect(commands - world.ran, set(), "not run with -c")


def run(suite: Suite) -> None:
    if not suite.castor:  # Apache's replicas each answer for themselves.
        return
    with World(suite.directory).start() as world:
        if suite.case("setup", world.setup):
            for case in suite.select(CASES):
                suite.case(case.__name__, case, world)
            if not suite.only:
                suite.case("every_command_has_run", every_command_has_run, world)


if __name__ == "__main__":
    main(run)
