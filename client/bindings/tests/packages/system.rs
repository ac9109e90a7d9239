//! The packages for Python and TypeScript.

mod typescript;

use crate::Scene;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn python_syncs_with_a_rust_device() {
    let mut scene = Scene::new("python").await;
    let install = "python3 -m pip install -q --no-index --target site $PACKAGE/*.whl; cp -r $PACKAGE/example.py $TESTS/*.py $TESTS/servers .";
    // This Python has mypy and cryptography.
    let python =
        "PYTHONPATH=site ${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/tools/python/venv/bin/python";
    let types = format!("{python} -m mypy --strict typed.py example.py >&2");
    scene.check_example("Python", &format!("{install}; {types}; {python} example.py")).await;
    scene.prepare_unreadable().await;
    for script in ["back_end", "blocking_calls", "asyncio_calls", "process"] {
        scene.run(&format!("{python} {script}.py")).await;
    }
    // This one has Django, Flask, gunicorn and gevent.
    let wsgi = python.replace("tools/python", "tools/wsgi");
    scene.run(&format!("{wsgi} servers.py")).await;
    let programs = testkit::server().parent().unwrap().display().to_string();
    let variables = format!("PATH={programs}:$PATH RECIPES=$TESTS/../../../docs/recipes");
    scene.run(&format!("{variables} {wsgi} recipes.py")).await;
    scene.check_holder(&format!("{python} holder.py")).await;
    let (endpoint, ca) = (&scene.cluster.endpoints()[0], scene.cluster.ca());
    scene.run(&format!("{python} released.py {endpoint} {}", ca.display())).await;
    scene.check_script(&format!("{python} devices.py")).await;
}
