"""Add programs to images: from this machine, from Debian packages, or from Python wheels."""

import importlib.util
import platform
import re
import shutil
import sys
import zipfile
from collections.abc import Iterator, Sequence
from pathlib import Path

lazy import certifi

from provision import processes
from provision.cluster.images import elf
from provision.cluster.images.pack import Tree
from provision.errors import MachineError, UsageError
from provision.machines.download import Checksum

CERTIFICATES = Path("/etc/ssl/certs/ca-certificates.crt")

_LIBRARY = re.compile(r"(?:=> )?(/\S+) \(0x[0-9a-f]+\)")
_WHEEL_CPUS = {"amd64": "x86_64", "arm64": "aarch64"}
# Containers do not need these folders.
_OMITTED_FOLDERS = ("usr/share/doc", "usr/share/man", "usr/share/lintian", "usr/share/locale")


def trusted_certificates() -> Path:
    """Return this machine's certificate authorities, or Mozilla's if it keeps them elsewhere."""
    return (CERTIFICATES if CERTIFICATES.is_file() else Path(certifi.where())).resolve()


def add_program(tree: Tree, program: Path, target: str) -> None:
    """Add a program from this machine, together with its libraries.

    Raises:
        UsageError: the program or one of its libraries does not exist.
    """
    if not program.is_file():
        raise UsageError(f"the program {program} does not exist")
    tree.add(program.resolve(), target)
    _add_libraries(tree, program)


def add_package(tree: Tree, package: str, folder: Path) -> None:
    """Add one Debian package, like ``add_packages``."""
    add_packages(tree, [package], folder)


def add_packages(tree: Tree, packages: Sequence[str], folder: Path) -> None:
    """Add the files of Debian packages, and from this machine the libraries that they lack.

    Parameters:
        folder: a temporary folder.

    Raises:
        MachineError: a package cannot be downloaded.
    """
    roots = [_unpack(package, folder / f"deb{number}") for number, package in enumerate(packages)]
    for root in roots:
        tree.add(root, "/")
    for program in (program for root in roots for program in _programs(root)):
        _add_libraries(tree, program)


def _unpack(package: str, folder: Path) -> Path:
    folder.mkdir()
    for tool in ("apt-get", "dpkg-deb"):
        if shutil.which(tool) is None:
            raise UsageError(
                f"--deb {package} needs {tool}, which is not installed on this machine",
                hint="use --program instead, or run the command on Debian or Ubuntu",
            )
    _run(
        ["apt-get", "-q", "download", package],
        folder,
        f"apt-get cannot download {package}",
        hint=f"run `apt-get update`, then check the name with `apt-cache policy {package}`",
    )
    (archive,) = folder.glob(f"{package.partition('=')[0].partition(':')[0]}_*.deb")
    root = folder / "root"
    _run(["dpkg-deb", "-x", str(archive), str(root)], folder, f"{archive.name} cannot be unpacked")
    for name in _OMITTED_FOLDERS:
        shutil.rmtree(root / name, ignore_errors=True)
    return root


def add_wheel(
    tree: Tree, project: str, folder: Path, architecture: str | None = None, sha256: str = ""
) -> None:
    """Add the executables in a Python project's wheel for Linux to /usr/local/bin.

    Parameters:
        architecture: ``amd64`` or ``arm64``. The default is this machine's.
        sha256: the hash that the wheel must have.

    Raises:
        MachineError: pip cannot download the wheel, or its hash differs.
        UsageError: the wheel has no executables.
    """
    command = [*_pip(), "-q", "--disable-pip-version-check", "download"]
    if architecture or platform.system() != "Linux":
        name = architecture or elf.own_architecture()
        # pip does not derive the older versions of glibc from a newer one.
        systems = [*(f"manylinux_2_{minor}" for minor in range(36, 4, -1)), "manylinux2014"]
        command += [f"--platform={system}_{_WHEEL_CPUS.get(name, name)}" for system in systems]
    command += ["--no-deps", "--only-binary", ":all:", "-d", str(folder), project]
    _run(
        command,
        folder,
        f"pip cannot download {project}",
        hint="configure a package index that pip can reach, or use --program instead",
    )
    root = folder / "root"
    for wheel in folder.glob("*.whl"):
        if sha256 and not Checksum("sha256", sha256).matches(wheel):
            raise MachineError(f"{wheel.name} does not have the SHA-256 checksum {sha256}")
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(root)
    programs = [
        path for path in _programs(root) if path.suffix != ".so" and ".so." not in path.name
    ]
    if not programs:
        raise UsageError(f"the wheel of {project} contains no programs")
    for program in programs:
        program.chmod(0o755)  # zipfile does not restore permissions.
        add_program(tree, program, f"/usr/local/bin/{program.name}")


def _pip() -> list[str]:
    """Return a command that runs pip, which the environments of uv do not have."""
    if importlib.util.find_spec("pip"):
        return [sys.executable, "-m", "pip"]
    for command in (["pip3"], ["uv", "tool", "run", "pip"]):
        if shutil.which(command[0]):
            return command
    raise UsageError(
        "downloading a wheel needs pip or uv, and this machine has neither",
        hint="install one of them, or use --program instead",
    )


def _programs(root: Path) -> Iterator[Path]:
    for path in sorted(root.rglob("*")):
        if path.is_file() and not path.is_symlink():
            with path.open("rb") as file:
                if file.read(4) == elf.MAGIC:
                    yield path


def _add_libraries(tree: Tree, program: Path) -> None:
    cpu, has_ldd = elf.architecture(program), shutil.which("ldd")
    if cpu and not (has_ldd and cpu == elf.own_architecture()):
        if elf.needs_loader(program):
            raise UsageError(
                f"{program.name} needs libraries for Linux on {cpu}, which this machine lacks",
                hint="use a statically linked program, or run the command on such a machine",
            )
        return
    if not has_ldd:
        raise UsageError(
            "adding a program to an image needs ldd, which this machine does not have",
            hint="run the command on Linux",
        )
    process = processes.run(["ldd", str(program)], capture_output=True, text=True)
    missing = re.findall(r"(\S+) => not found", process.stdout)
    missing = [name for name in missing if not any(p.endswith(f"/{name}") for p in tree.files)]
    if missing:
        raise UsageError(
            f"{program.name} needs libraries that are not installed: {', '.join(missing)}",
            hint="add the packages that contain them with --deb; `apt-file search` finds them",
        )
    for name in _LIBRARY.findall(process.stdout) or _loader_alone(program, cpu):
        # This machine's copy in /lib would hide a package's in /usr/lib. The loader has one path.
        if f"/usr{name}" not in tree.files or f"=> {name}" not in process.stdout:
            tree.files.setdefault(name, Path(name).resolve())


def _loader_alone(program: Path, cpu: str) -> list[str]:
    """Return the loader of a program that ldd calls static, as with Go's -buildmode=pie."""
    name = elf.loader(program) if cpu else None
    # The program could name any file of this machine, such as a key.
    is_loader = name and Path(name).is_file() and elf.architecture(Path(name)) == cpu
    return [name] if name and is_loader else []


def _run(command: list[str], folder: Path, problem: str, hint: str | None = None) -> None:
    """Run a command. If it fails, raise MachineError with the problem and the last output line."""
    process = processes.run(command, cwd=folder, capture_output=True, text=True)
    if process.returncode:
        output = (process.stderr or process.stdout).strip().splitlines()
        raise MachineError(f"{problem}: {output[-1] if output else process.returncode}", hint=hint)
