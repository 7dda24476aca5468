def test_user(host):
    assert host.user("web").exists


def test_configuration(host):
    assert host.file("/etc/web/web.conf").contains("listen 8080")


def test_page(host):
    assert host.file("/srv/web/index.html").content_string == "hello\n"
