"""The mqadmin suite: the official command line tool 5.5.1. The contract with its caller is in ../run.

Cases run in the order of their modules, because later ones change what earlier ones look at.
"""
from tests.clients.interop.mqadmin import access_cases, broker_cases, group_cases, message_cases, topic_cases
from tests.clients.interop.mqadmin.world import World
from tests.lib import recommended
from tests.lib.suites import Suite, main


def run(suite: Suite) -> None:
    """The cases are the functions of each module in the order of the source. Those with _ are helpers."""
    modules = [topic_cases, message_cases, group_cases, broker_cases, *([access_cases] if suite.castor else [])]
    cases = [function for module in modules
             for name, function in vars(module).items()
             if getattr(function, "__module__", "") == module.__name__ and callable(function) and name[0] != "_"]
    with recommended.or_peer(suite.directory, suite.impl).start() as cluster:
        world = World(cluster)
        if suite.case("setup", world.setup):
            for case in suite.select(cases):
                suite.case(case.__name__, case, world)


if __name__ == "__main__":
    main(run)
